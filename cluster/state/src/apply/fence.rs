//! Fencing: late commands from a deposed leader are rejected.

use super::overlay::Overlay;
use super::work::Entry;
use crate::command::{Command, Fence};
use crate::outcome::{Refusal, RefusalKind, code};
use crate::query;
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
) -> Result<Option<Refusal>, ReadError> {
    let refused = |code, detail| Ok(Some(Refusal::new(RefusalKind::Fenced, code, detail)));
    if fence.term != entry.term {
        let detail = format!("proposed in term {}, logged in term {}", fence.term, entry.term);
        return refused(code::STALE_TERM, detail);
    }
    // These two commands are proposed before their leader has an epoch.
    if matches!(command, Command::ClaimEpoch(_) | Command::InitializeCluster(_)) {
        return Ok(None);
    }
    let newest = query::epoch(overlay)?.map(|newest| newest.epoch);
    if fence.epoch != newest {
        let number = |epoch: Option<crate::ids::Epoch>| epoch.map_or(0, |epoch| epoch.0);
        let detail =
            format!("proposed in epoch {}, the newest is {}", number(fence.epoch), number(newest));
        return refused(code::STALE_EPOCH, detail);
    }
    Ok(None)
}
