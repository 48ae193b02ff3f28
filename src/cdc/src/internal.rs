//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{Cursor, Opening};
use peat_gateway_state::{ReadError, Reader};

pub use crate::outbox::{Message, Outbox};
pub use crate::retry::retry_delay;
use crate::sinks::Settings;
pub use crate::sinks::reachability::reaches_destination;
pub use crate::sinks::settings::keep_route;
pub use crate::warnings::gap_warnings;

/// Describes the destination that delivery resumes with.
pub fn opening(settings: &Settings, cursor: &Cursor) -> Opening {
    crate::coverage::opening(settings, cursor)
}

/// Returns a document as a backfill sends it.
///
/// # Errors
/// The state can't be read.
pub fn snapshot(
    view: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
) -> Result<Option<JournaledEvent>, ReadError> {
    crate::content::document(view, org, app, key)
}

/// Like [`crate::run`], and charges undelivered events to a memory budget.
pub async fn run_within(
    work: peat_gateway_leader::LeaderWork,
    settings: crate::sinks::NodeSettings,
    registry: prometheus::Registry,
    memory: std::sync::Arc<dyn peat_gateway_host::internal::DeliveryMemory>,
) {
    crate::deliver(work, settings, registry, Some(memory)).await;
}
