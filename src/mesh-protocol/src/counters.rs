//! Detects the changes for which Automerge 0.12 logs wrong patches. All known cases involve counters.

use automerge::legacy::{Key, OpType};
use automerge::{Automerge, Change, Patch, PatchAction, ReadDoc as _};

use crate::conflicts::is_from;

/// Whether applying `patches` might not result in `document`. `change` must be the last one applied to it.
pub(crate) fn may_be_mispatched(document: &Automerge, change: &Change, patches: &[Patch]) -> bool {
    let mut edits_list = false;
    for patch in patches {
        let is_wrong = match &patch.action {
            // When the value that hid a counter is deleted, the counter reappears without its increments.
            PatchAction::PutMap { value: (value, id), .. }
            | PatchAction::PutSeq { value: (value, id), .. } => {
                value.is_counter() && !is_from(change, id)
            }
            // An increment may be applied to the wrong one of several conflicting values.
            PatchAction::Increment { prop, .. } => {
                !document.get_all(&patch.obj, prop.clone()).is_ok_and(|values| values.len() == 1)
            }
            _ => false,
        };
        if is_wrong {
            return true;
        }
        edits_list |= !matches!(
            patch.action,
            PatchAction::PutMap { .. }
                | PatchAction::DeleteMap { .. }
                | PatchAction::SpliceText { .. }
        );
    }
    // An increment in a list shifts the indexes of the change's later edits to that list.
    edits_list
        && change.len() > 1
        && change.decode().operations.iter().any(|operation| {
            matches!((&operation.action, &operation.key), (OpType::Increment(_), Key::Seq(_)))
        })
}
