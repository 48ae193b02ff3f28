//! Fencing: late commands from a deposed leader are rejected.

use super::overlay::Overlay;
use super::work::Entry;
use crate::command::{Command, Fence};
use crate::query;
use crate::rejection::Message;
use crate::space::ReadError;

/// Returns a rejection for a leader-only command unless the proposer's term and epoch are current.
///
/// The term check catches commands that were proposed in an earlier term but reached a later leader's log.
/// The epoch check catches work that was started under an earlier leadership.
pub(super) fn check(
    overlay: &Overlay<'_>,
    entry: &Entry,
    fence: Fence,
    command: &Command,
) -> Result<Option<Message>, ReadError> {
    if fence.term != entry.term {
        return Ok(Some(Message::StaleTerm { proposed: fence.term, logged: entry.term }));
    }
    // These two commands are proposed before their leader has an epoch.
    if matches!(command, Command::ClaimEpoch(_) | Command::InitializeCluster(_)) {
        return Ok(None);
    }
    let newest = query::epoch(overlay)?.map(|newest| newest.epoch);
    if fence.epoch != newest {
        let number = |epoch: Option<crate::ids::Epoch>| epoch.map_or(0, |epoch| epoch.0);
        let proposed = number(fence.epoch);
        let current = number(newest);
        return Ok(Some(Message::StaleEpoch { proposed, current }));
    }
    Ok(None)
}
