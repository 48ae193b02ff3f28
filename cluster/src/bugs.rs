//! Bugs that can be injected to show that the simulation and the chaos suite in `jepsen/` detect them.
//! This module is compiled only for tests and with the feature `mutants`.

#[cfg(test)]
use std::cell::Cell;
use std::future::ready;
#[cfg(not(test))]
use std::sync::OnceLock;

use futures_util::{Stream, StreamExt};
use openraft::raft::AppendResult;
use peat_gateway_state::apply::{ApplyError, Overlay};
use peat_gateway_state::command::Fence;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::record::{ClusterEpoch, ClusterKey, EnrollmentToken};
use peat_gateway_state::{
    Applied, Command, EntryPosition, Envelope, Family, Reader, Space, codec, keys, query,
};
use tokio::sync::mpsc::Receiver;
use tokio_stream::wrappers::ReceiverStream;

use crate::raft::{LogId, TypeConfig};

/// A mistake that an implementation could make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// An append counts as durable before it is synced.
    AcknowledgedBeforeSync,
    /// A vote is granted but never persisted.
    VoteNotSaved,
    /// A linearizable read is served from this node's local state.
    StaleReadAsLinearizable,
    /// A leader serves reads without confirming its leadership with a quorum.
    LeaderUnconfirmed,
    /// Leader work from an older epoch is accepted.
    OldEpochAccepted,
    /// A proposal with an unknown outcome is retried without the client requesting it.
    UnknownTriedAgain,
    /// A cursor advances when a delivery starts.
    CursorBeforeDelivery,
    /// An event that a sink rejects is treated as delivered.
    RefusalAsDelivery,
    /// A failed delivery is queued after later events, which reorders them.
    RetryBehindOthers,
    /// The key that encrypts secrets is logged.
    KeyLogged,
    /// An audit log entry is occasionally dropped.
    AuditEntryLeftOut,
    /// An entry counts as replicated once sent, so the leader commits alone.
    ReplicatedWhenSent,
    /// Sink cursors are never proposed.
    CursorNotReplicated,
    /// Snapshots omit a family of rows.
    SnapshotIncomplete,
    /// The use of an enrollment token isn't stored.
    TokenUseForgotten,
    /// Nodes communicate in plaintext even if they have certificates.
    LinksInClear,
    /// A node starts although its disk has lost synced records.
    LossIgnored,
}

impl Bug {
    /// The consensus bugs, which the simulation injects.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 6] = [
        Self::AcknowledgedBeforeSync,
        Self::VoteNotSaved,
        Self::StaleReadAsLinearizable,
        Self::LeaderUnconfirmed,
        Self::OldEpochAccepted,
        Self::UnknownTriedAgain,
    ];
}

#[cfg(test)]
thread_local! {
    static INJECTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Injects a bug on this thread.
#[cfg(test)]
pub(crate) fn inject(bug: Option<Bug>) {
    INJECTED.set(bug);
}

/// Whether the bug is injected on this thread.
#[cfg(test)]
pub fn is_injected(bug: Bug) -> bool {
    INJECTED.get() == Some(bug)
}

/// Whether the bug is injected in this process, which is the case if `PG_JEPSEN_MUTANT` names it.
#[cfg(not(test))]
pub fn is_injected(bug: Bug) -> bool {
    static INJECTED: OnceLock<String> = OnceLock::new();
    let name = INJECTED.get_or_init(|| std::env::var("PG_JEPSEN_MUTANT").unwrap_or_default());
    !name.is_empty() && *name == format!("{bug:?}")
}

/// Applies an entry. With [`Bug::OldEpochAccepted`], leader work is applied as if the term and epoch in its
/// fence were still current.
pub(crate) fn apply(
    rows: &mut Overlay<'_>,
    at: &EntryPosition,
    envelope: &[u8],
) -> Result<Applied, ApplyError> {
    let claimed = is_injected(Bug::OldEpochAccepted).then(|| fence_of(envelope)).flatten();
    let newest = query::epoch(rows)?;
    let Some((Fence { term, epoch: Some(epoch) }, newest)) = claimed.zip(newest) else {
        return peat_gateway_state::apply(rows, at, envelope);
    };
    let key = || keys::cluster(ClusterKey::Epoch);
    rows.put_record(Space::Cluster, key(), &ClusterEpoch { epoch, ..newest })?;
    let applied = peat_gateway_state::apply(rows, &EntryPosition { term, ..*at }, envelope);
    rows.put_record(Space::Cluster, key(), &newest)?;
    applied
}

/// Returns the fence of a command that appends changes or commits cursors.
fn fence_of(envelope: &[u8]) -> Option<Fence> {
    match codec::decode_exact::<Envelope>(envelope).ok()?.command {
        Command::AppendChanges(work) => Some(work.fence),
        Command::CommitCursors(work) => Some(work.fence),
        _ => None,
    }
}

/// Whether [`Bug::AuditEntryLeftOut`] or [`Bug::TokenUseForgotten`] drops this row. The decision depends on
/// the row's content, so that all nodes agree.
pub(crate) fn drops_row(space: Space, row: &Option<Vec<u8>>) -> bool {
    const ONE_OF: u8 = 64;
    let Some(row) = row else { return false };
    match space {
        Space::Audit => {
            let is_selected = row.last().is_some_and(|byte| byte % ONE_OF == 7);
            is_selected && is_injected(Bug::AuditEntryLeftOut)
        }
        Space::EnrollmentToken => {
            let used = |token: EnrollmentToken| token.uses > 0;
            is_injected(Bug::TokenUseForgotten) && codec::decode_exact(row).is_ok_and(used)
        }
        _ => false,
    }
}

/// Undoes the hash update for a row that [`drops_row`] drops. Otherwise the scrub would notice
/// that the rows don't match the state hash.
pub(crate) fn unhash(
    hash: &mut StateHash,
    view: &dyn Reader,
    space: Space,
    key: &[u8],
    now: &Option<Vec<u8>>,
) {
    let before = view.get(space, key).expect("a view can be read");
    now.iter().for_each(|row| hash.remove(space, key, row));
    before.iter().for_each(|row| hash.add(space, key, row));
}

/// Returns the row families that a snapshot contains. [`Bug::SnapshotIncomplete`] omits the last one.
pub(crate) fn snapshot_families() -> &'static [Family] {
    let all = Family::ALL.len();
    &Family::ALL[..all - usize::from(is_injected(Bug::SnapshotIncomplete))]
}

/// Maximum number of appends queued for [`ack_when_sent`]. Further appends are not acknowledged.
pub(crate) const SENT_MAX: usize = 65_536;

/// With [`Bug::ReplicatedWhenSent`]: acknowledges every append on the follower's behalf. The real
/// responses are read and discarded, so that the stream keeps flowing.
pub(crate) fn ack_when_sent<T: Send + 'static>(
    sent: Receiver<Option<LogId>>,
    responses: impl Stream<Item = T> + Send + 'static,
) -> impl Stream<Item = AppendResult<TypeConfig>> {
    tokio::spawn(responses.for_each(|_| ready(())));
    ReceiverStream::new(sent).map(Ok)
}
