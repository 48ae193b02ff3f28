//! Admission control. Every call carries its sender and recipient, which are checked before the call is
//! served.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::alarm_kinds::AlarmKind;
use crate::evidence::{Evidence, ShortClusterId, Source};
use crate::health::Health;
use crate::identity::Identity;

const CLUSTER: &str = "peat-cluster-id";
const FROM: &str = "peat-from";
const TO: &str = "peat-to";
/// The metadata key in an error status that identifies a caller that was removed.
const REMOVED: &str = "peat-removed-node";
/// The metadata key in an error status that identifies the node that responded instead of the recipient.
const REACHED: &str = "peat-reached-node";

/// IDs of nodes that were removed and have left the membership. Their calls are rejected.
#[derive(Default)]
pub(crate) struct Retired(RwLock<BTreeSet<u64>>);

impl Retired {
    /// Replaces the set of removed nodes.
    pub(crate) fn replace(&self, nodes: BTreeSet<u64>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = nodes;
    }

    fn contains(&self, node: u64) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).contains(&node)
    }
}

/// Returns the removed node that an error status names; `None` for any other error.
pub(crate) fn removed_node(status: &Status) -> Option<u64> {
    node_in(status, REMOVED)
}

/// Returns the ID of the node that responded instead of the intended recipient.
pub(crate) fn reached_node(status: &Status) -> Option<u64> {
    node_in(status, REACHED)
}

fn node_in(status: &Status, key: &str) -> Option<u64> {
    u64::from_str_radix(status.metadata().get(key)?.to_str().ok()?, 16).ok()
}

fn naming(mut status: Status, key: &'static str, node: u64) -> Status {
    status.metadata_mut().insert(key, hexadecimal(node));
    status
}

fn hexadecimal(node: u64) -> MetadataValue<tonic::metadata::Ascii> {
    let text = hex::encode(node.to_be_bytes());
    MetadataValue::try_from(text).expect("hexadecimal digits are ASCII")
}

/// Returns the status that rejects a removed node's call. [`removed_node`] recognizes it.
pub(crate) fn removed_status(node: u64) -> Status {
    let status = Status::failed_precondition(format!(
        "node {node:016x} was removed from this cluster and can't rejoin with the same ID; move its \
         data directory aside and join it as a new node: peat-gateway cluster join"
    ));
    naming(status, REMOVED, node)
}

/// Minimum interval between identical log messages. Rejected calls arrive many times per second.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Rate-limits a log message.
#[derive(Debug, Default)]
pub(crate) struct LogRateLimiter(Mutex<Option<Instant>>);

impl LogRateLimiter {
    /// Whether the message may be logged now. Returns `true` at most once per interval.
    pub(crate) fn due(&self) -> bool {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let due = last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
        if due {
            *last = Some(Instant::now());
        }
        due
    }
}

/// Returns the other node's cluster ID if it rejected the call as being from another cluster; `None` for any
/// other failure.
pub(crate) fn foreign_cluster(status: &Status) -> Option<&str> {
    status.metadata().get(CLUSTER).and_then(|value| value.to_str().ok())
}

/// Rejects a call from another cluster, with this cluster's ID in the metadata for
/// [`foreign_cluster`].
fn foreign(own: &str, theirs: &str) -> Status {
    let mut status = Status::failed_precondition(format!(
        "this node belongs to cluster {own}, but the call is for cluster {theirs}"
    ));
    if let Ok(own) = MetadataValue::try_from(own) {
        status.metadata_mut().insert(CLUSTER, own);
    }
    status
}

/// Addresses a call to a node.
///
/// # Errors
/// This node doesn't belong to a cluster yet, so it has no peers to call.
pub(crate) fn address<T>(identity: &Identity, to: u64, message: T) -> Result<Request<T>, Status> {
    let Some(cluster_id) = identity.cluster_id() else {
        return Err(Status::failed_precondition("this node is not in a cluster yet"));
    };
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    let cluster_id = MetadataValue::try_from(hex::encode(cluster_id));
    metadata.insert(CLUSTER, cluster_id.expect("hexadecimal digits are ASCII"));
    metadata.insert(FROM, hexadecimal(identity.node_id()));
    metadata.insert(TO, hexadecimal(to));
    Ok(request)
}

/// Returns the node ID that a call claims to be from. [`Admission`] decides whether to accept the claim.
pub(crate) fn caller(metadata: &MetadataMap) -> Option<u64> {
    let text = metadata.get(FROM)?.to_str().ok()?;
    u64::from_str_radix(text, 16).ok()
}

/// Admits only calls that are addressed to this node in this cluster.
#[derive(Clone)]
pub(crate) struct Admission {
    identity: Arc<Identity>,
    retired: Arc<Retired>,
    health: Arc<Health>,
    evidence: Arc<Evidence>,
    notice: Arc<LogRateLimiter>,
}

impl Admission {
    pub(crate) fn new(
        identity: Arc<Identity>,
        retired: Arc<Retired>,
        health: Arc<Health>,
        evidence: Arc<Evidence>,
    ) -> Self {
        Self { identity, retired, health, evidence, notice: Arc::default() }
    }

    /// Returns the caller's ID.
    ///
    /// # Errors
    /// `FailedPrecondition`, with both sides' IDs, if the call is for another cluster or another node, this node
    /// has no cluster yet, the caller was removed, or the caller is another process with this node's ID.
    pub(crate) fn check(&self, metadata: &MetadataMap) -> Result<u64, Status> {
        let text = |key: &str| metadata.get(key).and_then(|value| value.to_str().ok());
        let number = |key: &str| text(key).and_then(|text| u64::from_str_radix(text, 16).ok());
        let missing = || {
            Status::invalid_argument(format!(
                "the call is missing the metadata {CLUSTER}, {FROM} or {TO}"
            ))
        };
        let cluster = text(CLUSTER).ok_or_else(missing)?;
        let from = number(FROM).ok_or_else(missing)?;
        let to = number(TO).ok_or_else(missing)?;
        let own = self.identity.cluster_id().map(hex::encode);
        if own.as_deref() != Some(cluster)
            && let Some(other) = ShortClusterId::parse(cluster)
        {
            self.evidence.record(other, Source::Calls, Instant::now());
        }
        match own {
            None => Err(Status::failed_precondition(format!(
                "this node is not in a cluster yet, but the call is for cluster {cluster}"
            ))),
            Some(own) if own != cluster => {
                if self.notice.due() {
                    tracing::warn!(
                        from = format!("{from:016x}"),
                        cluster,
                        own,
                        "rejected a call from a node of another cluster; if that cluster was restored \
                         or recovered into this one, stop its nodes, move their data directories aside, \
                         and join them to this one (`peat-gateway cluster join`)"
                    );
                }
                Err(foreign(&own, cluster))
            }
            Some(_) if self.retired.contains(from) => Err(removed_status(from)),
            Some(_) if to != self.identity.node_id() => {
                let own = self.identity.node_id();
                let status = Status::failed_precondition(format!(
                    "this is node {own:016x}, but the call is for node {to:016x}"
                ));
                Err(naming(status, REACHED, own))
            }
            Some(_) if from == to => Err(Status::failed_precondition(format!(
                "this is node {to:016x} too: two processes use copies of one data directory; stop \
                 the one that started later, move its data directory aside and rejoin it: peat-gateway cluster join"
            ))),
            Some(_) => Ok(from),
        }
    }
}

impl Interceptor for Admission {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        // Only Raft calls pass through this interceptor, and a corrupt node must neither vote nor follow.
        if let Some(reason) = self.health.detail(AlarmKind::Damaged) {
            return Err(Status::unavailable(format!("this node is out of service: {reason}")));
        }
        self.check(request.metadata()).map(|_| request)
    }
}

/// Returns the error status of a node that is out of service.
pub(crate) fn out_of_service(reason: &str) -> Status {
    Status::unavailable(format!("this node is out of service: {reason}"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tonic::Code;

    use super::{
        Admission, LogRateLimiter, Retired, address, foreign_cluster, reached_node, removed_node,
    };
    use crate::health::Health;
    use crate::identity::Identity;

    #[test]
    fn only_calls_for_this_node_and_cluster_are_admitted() {
        let cluster = Some([7; 16]);
        let caller = Identity::new(1, cluster);
        let health = Arc::new(Health::new());
        let admission = |node, cluster| {
            Admission::new(
                Arc::new(Identity::new(node, cluster)),
                Arc::default(),
                health.clone(),
                Arc::default(),
            )
        };
        let call = address(&caller, 2, ()).expect("addressed");
        assert_eq!(admission(2, cluster).check(call.metadata()).expect("admitted"), 1);
        for other in [admission(3, cluster), admission(2, Some([8; 16])), admission(2, None)] {
            let error = other.check(call.metadata()).expect_err("rejected");
            assert_eq!(error.code(), Code::FailedPrecondition);
            let expected = other.identity.cluster_id().filter(|own| Some(*own) != cluster);
            assert_eq!(foreign_cluster(&error), expected.map(hex::encode).as_deref());
            let callers = other.evidence.findings(&[], true, std::time::Instant::now());
            assert_eq!(callers.is_empty(), other.identity.cluster_id() == cluster);
        }
        let bare = tonic::Request::new(());
        assert!(admission(2, cluster).check(bare.metadata()).is_err());
    }

    #[test]
    fn rejection_names_the_removed_caller_or_the_node_that_was_reached() {
        let cluster = Some([7; 16]);
        let retired = Arc::new(Retired::default());
        let admission = Admission::new(
            Arc::new(Identity::new(2, cluster)),
            retired.clone(),
            Arc::new(Health::new()),
            Arc::default(),
        );
        let from_1 = address(&Identity::new(1, cluster), 2, ()).expect("addressed");
        assert!(admission.check(from_1.metadata()).is_ok());
        retired.replace([1].into());
        let error = admission.check(from_1.metadata()).expect_err("rejected");
        assert_eq!((removed_node(&error), reached_node(&error)), (Some(1), None));
        assert!(error.message().contains("cluster join"), "{error}");
        let lost = address(&Identity::new(4, cluster), 3, ()).expect("addressed");
        let error = admission.check(lost.metadata()).expect_err("rejected");
        assert_eq!((removed_node(&error), reached_node(&error)), (None, Some(2)));
    }

    #[test]
    fn process_with_a_copy_of_the_data_directory_is_rejected() {
        let identity = Arc::new(Identity::new(2, Some([7; 16])));
        let call = address(&identity, 2, ()).expect("addressed");
        let admission =
            Admission::new(identity, Arc::default(), Arc::new(Health::new()), Arc::default());
        let error = admission.check(call.metadata()).expect_err("rejected");
        assert!(error.message().contains("copies of one data directory"), "{error}");
    }

    #[test]
    fn notice_is_not_repeated_immediately() {
        let notice = LogRateLimiter::default();
        assert!(notice.due());
        assert!(!notice.due());
    }

    #[test]
    fn node_without_a_cluster_cannot_make_calls() {
        assert!(address(&Identity::new(1, None), 2, ()).is_err());
    }
}
