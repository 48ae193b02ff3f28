//! Schedules background writes so that they share Raft rounds (ADR 0046).
//!
//! A round costs a sync and several thread wakeups on every node, however few entries it has. Writers that no
//! client waits for therefore propose at common times. A token bucket limits how many such times there are:
//! occasional writes start at once, and sustained writes are grouped.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The interval between group commits under sustained load, and so the longest delay.
const INTERVAL: Duration = Duration::from_millis(50);
/// The number of group commits that may start without delay after a quiet period.
const BURST: u32 = 20;

/// Assigns writers to group commits.
#[derive(Default)]
pub(crate) struct GroupCommits {
    latest: Mutex<Option<Scheduled>>,
}

#[derive(Clone, Copy)]
struct Scheduled {
    starts_at: Instant,
    /// When the token bucket is full again.
    refilled_at: Instant,
}

impl GroupCommits {
    /// Joins the group commit that hasn't started yet, or schedules one. Returns its start.
    pub(crate) fn join(&self, now: Instant) -> Instant {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let refilled_at = match *latest {
            Some(pending) if pending.starts_at > now => return pending.starts_at,
            Some(started) => started.refilled_at.max(now),
            None => now,
        };
        let starts_at = now + (refilled_at - now).saturating_sub(INTERVAL * (BURST - 1));
        *latest = Some(Scheduled { starts_at, refilled_at: refilled_at + INTERVAL });
        starts_at
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn occasional_writes_are_never_delayed() {
        let commits = GroupCommits::default();
        let start = Instant::now();
        for now in (0..1000).map(|number| start + INTERVAL * number) {
            assert_eq!(commits.join(now), now);
        }
    }

    #[test]
    fn sustained_writes_share_commits_until_the_next_quiet_period() {
        let commits = GroupCommits::default();
        let start = Instant::now();
        let mut starts = BTreeSet::new();
        for now in (0..10_000).map(|ms| start + Duration::from_millis(ms)) {
            let starts_at = commits.join(now);
            assert!((now..=now + INTERVAL).contains(&starts_at));
            starts.insert(starts_at);
        }
        assert_eq!(starts.len(), 200 + BURST as usize);

        let later = *starts.last().unwrap() + INTERVAL * BURST;
        assert!((0..BURST).all(|_| commits.join(later) == later));
        assert_eq!(commits.join(later), later + INTERVAL);
    }
}
