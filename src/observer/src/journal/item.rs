//! One document's events on their way to the journal.

use peat_gateway_host::trace::TraceContext;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::{AppId, DocumentKey, PublicKey};

/// Consecutive events of one document: the pipeline's unit of work.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    /// The formation that the document belongs to.
    pub app: AppId,
    /// The document that all events of the item belong to.
    pub document: DocumentKey,
    /// The item's sequence number within the formation.
    pub ticket: u64,
    /// The events in the document's order; never empty.
    pub events: Vec<NewEvent>,
    /// The approximate size of the events in a command.
    pub bytes: usize,
    /// The device that sent the events.
    pub sender: Option<PublicKey>,
    /// The item's trace, if tracing is on.
    pub trace: Option<TraceContext>,
}
