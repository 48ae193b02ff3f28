//! Wakes a task that enforces membership only when it may have work.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::links::Roster;
use super::rounds::Rounds;

/// Minimum time between two activations of a task, and so its longest delay. A revocation must take effect within a
/// second.
const ACCESS_INTERVAL: Duration = Duration::from_millis(500);

/// One task's view of the changes to a formation's links and to the operators' settings.
pub(super) struct Triggers {
    roster: watch::Receiver<Roster>,
    settings: watch::Receiver<u64>,
    rounds: Rounds,
}

impl Triggers {
    pub(super) fn new(roster: watch::Receiver<Roster>, settings: watch::Receiver<u64>) -> Self {
        Self { roster, settings, rounds: Rounds::new(ACCESS_INTERVAL) }
    }

    /// Waits until the formation has links, and they or the settings have changed, or `delay` has passed. Returns the
    /// links. The committed state then has every change that this call has consumed.
    pub(super) async fn next(&mut self, delay: Option<Duration>) -> Roster {
        let mut delay = delay.unwrap_or(Duration::MAX);
        loop {
            let has_links = !self.roster.borrow().is_empty();
            // The channels close only when the formation stops, which also drops this future.
            let changed = async {
                tokio::select! {
                    Ok(()) = self.roster.changed() => {}
                    Ok(()) = self.settings.changed(), if has_links => {}
                    else => std::future::pending().await,
                }
            };
            timeout(delay, changed).await.ok();
            self.rounds.resume();
            self.rounds.tick().await;
            self.settings.mark_unchanged();
            let links = self.roster.borrow_and_update().clone();
            if !links.is_empty() {
                return links;
            }
            delay = Duration::MAX;
        }
    }
}

impl Clone for Triggers {
    fn clone(&self) -> Self {
        Self::new(self.roster.clone(), self.settings.clone())
    }
}
