//! Events for sinks that unwrap peat-node's `{"value": "<JSON text>"}`.
//!
//! The journal stores events in wrapped form, which sinks that predate this setting still receive.

use std::borrow::Cow;

use automerge::Automerge;
use peat_gateway_materialized::State;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{EventKind, Wrapping};

use super::versions;

/// Returns the wrapping of an event that contains a whole document.
pub fn wrapping(document: &Automerge) -> Option<Wrapping> {
    value_wrapper::text(document).map(|_| Wrapping::Wrapped)
}

/// Like [`wrapping`], for a document in either representation.
pub fn wrapping_of(document: &State) -> Option<Wrapping> {
    document.value_text().map(|_| Wrapping::Wrapped)
}

/// Returns an event in the form delivered to a sink with this [`unwrap_value`] setting.
///
/// [`unwrap_value`]: peat_gateway_state::record::Sink::unwrap_value
pub(crate) fn for_sink(
    unwrap_value: Option<bool>,
    stored: &JournaledEvent,
) -> Cow<'_, JournaledEvent> {
    let has_versions = stored.event.provenance.as_ref().is_some_and(|from| from.versions.is_some());
    if unwrap_value != Some(true) || (stored.event.wrapping.is_none() && !has_versions) {
        return Cow::Borrowed(stored);
    }
    let mut unwrapped = stored.clone();
    let event = &mut unwrapped.event;
    let patches = match (event.wrapping.take(), event.kind) {
        (None, _) => None,
        (Some(Wrapping::Changed(patches)), _) => Some(patches),
        (Some(Wrapping::Wrapped), EventKind::Change) => {
            value_wrapper::unwrap_patches(&event.patches).map(String::into_bytes)
        }
        (Some(Wrapping::Wrapped), _) => {
            value_wrapper::unwrap_content(&event.patches).map(String::into_bytes)
        }
    };
    if let Some(patches) = patches {
        event.patches = patches;
    }
    if let Some(summary) = event.provenance.as_mut().and_then(|from| from.versions.as_mut())
        && let Some(rewritten) = versions::unwrapped(summary)
    {
        *summary = rewritten;
    }
    Cow::Owned(unwrapped)
}
