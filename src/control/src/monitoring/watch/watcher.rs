//! One client's watch. Sends each topic at its own interval, filtered by the client's current permissions.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_cluster::NodeStatus;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::feed::{Feed, Round};
use super::{CHANGES_INTERVAL, ChangedPath, Topic, WatchEvent, Watches};
use crate::access::{Operation, Resource};
use crate::requests::scope::Scope;
use crate::{Call, Error, Kind};
use peat_gateway_api_types::Flow;

/// Interval between flow messages.
const FLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between polls of the members' status.
const CLUSTER_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between cluster messages while members, roles and alarms are unchanged.
const QUIET_CLUSTER_INTERVAL: Duration = Duration::from_secs(2);
/// How often a watcher's permissions are reloaded, which bounds how long a revoked role remains in effect.
const PERMISSIONS_INTERVAL: Duration = Duration::from_secs(1);
/// A client that reads nothing for this long is disconnected, because the feed's view pins old rows on disk.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the feed outlives a watcher, so that a reconnecting client misses nothing.
const LINGER: Duration = Duration::from_secs(10);

/// The channel to a client. Each message carries the log index up to which all changes have been
/// sent.
type UpdateSender = mpsc::Sender<(u64, WatchEvent)>;

/// One client's subscription to changes.
pub struct Watcher {
    pub(super) watches: Watches,
    pub(super) call: Mutex<Call>,
    pub(super) scope: Scope,
    pub(super) topics: Vec<Topic>,
    pub(super) feed: Arc<Mutex<Feed>>,
    pub(super) position: AtomicU64,
}

impl Watcher {
    /// Returns the log index up to which all changes have been sent.
    pub fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    /// Sends updates until the client disconnects, stops reading, or is no longer authenticated.
    pub async fn run(self, sender: UpdateSender) {
        let ended = tokio::select! {
            () = sender.closed() => Ok(()),
            ended = self.refresh_permissions(&sender) => ended,
            ended = self.send_changes(&sender) => ended,
            ended = self.send_flow(&sender), if self.topics.contains(&Topic::Flow) => ended,
            ended = self.send_cluster(&sender), if self.topics.contains(&Topic::Cluster) => ended,
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a watch ended");
        }
        drop(sender);
        sleep(LINGER).await;
    }

    fn call(&self) -> Call {
        self.call.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn refresh_permissions(&self, sender: &UpdateSender) -> Result<(), Error> {
        loop {
            sleep(PERMISSIONS_INTERVAL).await;
            let before = self.call().caller;
            let now = self.watches.authenticator.refresh(&before).await?;
            let differs = now.grants().ne(before.grants());
            self.call.lock().unwrap_or_else(PoisonError::into_inner).caller = now;
            if differs {
                let reset = WatchEvent::Reset("your permissions changed");
                send(sender, &self.position, None, reset).await?;
            }
        }
    }

    /// Sends changed paths. Runs even without that topic, to advance the position and refresh the
    /// feed's view.
    async fn send_changes(&self, sender: &UpdateSender) -> Result<(), Error> {
        loop {
            let feed = self.feed.clone();
            let after = self.position();
            if self.watches.store.applied_index() != after {
                let read = move || feed.lock().unwrap_or_else(PoisonError::into_inner).since(after);
                let (index, rounds) =
                    tokio::task::spawn_blocking(read).await.map_err(Error::internal)??;
                let update = match rounds {
                    _ if !self.topics.contains(&Topic::Changed) => None,
                    Some(rounds) => Some(self.visible(&rounds))
                        .filter(|paths| !paths.is_empty())
                        .map(WatchEvent::Changed),
                    None if after > index => {
                        Some(WatchEvent::Reset("this node has not reached that index"))
                    }
                    None => Some(WatchEvent::Reset("this node no longer has those changes")),
                };
                match update {
                    Some(update) => send(sender, &self.position, Some(index), update).await?,
                    None => self.position.store(index, Ordering::Relaxed),
                }
            }
            sleep(CHANGES_INTERVAL).await;
        }
    }

    /// Returns the changes that the caller may see, in order. A path without details appears only once.
    fn visible(&self, rounds: &[Round]) -> Vec<ChangedPath> {
        let caller = self.call().caller;
        let mut named = HashSet::new();
        let notices = rounds.iter().flat_map(|round| round.iter());
        notices
            .filter(|notice| self.scope.is_visible(&caller, notice.operation, notice.resource()))
            .map(|notice| &notice.change)
            .filter(|&change| {
                let identity = (&change.path, change.revision, change.below, change.erased);
                change.deleted || named.insert(identity)
            })
            .cloned()
            .collect()
    }

    async fn send_flow(&self, sender: &UpdateSender) -> Result<(), Error> {
        loop {
            let flows = self.watches.hub.flows.or_read(self.watches.flow.current(0)).await?;
            let caller = self.call().caller;
            let visible = flows
                .iter()
                .filter(|(org, _)| {
                    self.scope.is_visible(
                        &caller,
                        Operation::ReadSink,
                        Resource::Organization(org.as_str()),
                    )
                })
                .map(|(org, reading)| (format!("/orgs/{org}"), Flow::clone(&reading.flow)))
                .collect();
            send(sender, &self.position, None, WatchEvent::Flow(visible)).await?;
            sleep(FLOW_INTERVAL).await;
        }
    }

    async fn send_cluster(&self, sender: &UpdateSender) -> Result<(), Error> {
        let mut sent = Vec::new();
        let mut due = Instant::now();
        loop {
            let call = self.call();
            if call.caller.may(Operation::ReadCluster, Resource::Platform) {
                let read = async {
                    let status = self.watches.status.cluster(&call).await?.value;
                    Ok(Arc::new((status, self.watches.restore.get(&call).await?)))
                };
                let cluster = self.watches.hub.cluster.or_read(read).await?;
                let (status, _) = &*cluster;
                let outline: Vec<_> = status.nodes.iter().map(outline).collect();
                if outline != sent || due <= Instant::now() {
                    sent = outline;
                    due = Instant::now() + QUIET_CLUSTER_INTERVAL;
                    send(sender, &self.position, None, WatchEvent::Cluster(cluster)).await?;
                }
            }
            sleep(CLUSTER_INTERVAL).await;
        }
    }
}

/// Returns the parts of a member's status whose changes are sent immediately.
fn outline(node: &NodeStatus) -> impl PartialEq + use<> {
    let alarms: Vec<_> = node.alarms.iter().map(|alarm| alarm.code.clone()).collect();
    (node.node_id, node.role, node.voter, alarms)
}

/// Queues a message with the watcher's position as its ID, after moving the position to `move_to`.
///
/// The position is read only once the queue has room. Otherwise, a message that waits behind `changed` would follow it
/// with an older ID.
async fn send(
    sender: &UpdateSender,
    position: &AtomicU64,
    move_to: Option<u64>,
    update: WatchEvent,
) -> Result<(), Error> {
    let Ok(Ok(permit)) = timeout(SEND_TIMEOUT, sender.reserve()).await else {
        return Err(Error::new(Kind::Unavailable, "timeout", "the client stopped reading"));
    };
    if let Some(index) = move_to {
        position.store(index, Ordering::Relaxed);
    }
    permit.send((position.load(Ordering::Relaxed), update));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[tokio::test]
    async fn message_that_waits_behind_changes_for_a_slow_client_does_not_have_an_older_id() {
        let (sender, mut receiver) = mpsc::channel(1);
        let position = AtomicU64::new(5);
        let flow = || WatchEvent::Flow(BTreeMap::new());
        send(&sender, &position, None, flow()).await.unwrap();
        let mut ids = Vec::new();
        let (changed, flowed, ()) = tokio::join!(
            send(&sender, &position, Some(9), WatchEvent::Changed(Vec::new())),
            send(&sender, &position, None, flow()),
            async {
                while ids.len() < 3 {
                    ids.push(receiver.recv().await.unwrap().0);
                }
            }
        );
        changed.and(flowed).unwrap();
        assert_eq!(ids, [5, 9, 9]);
    }
}
