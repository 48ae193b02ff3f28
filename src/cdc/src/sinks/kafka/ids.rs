//! The IDs of the document that a Kafka record belongs to.

use serde::{Deserialize, Serialize};

/// The IDs that identify a document.
#[derive(Serialize, Deserialize)]
pub(super) struct Ids {
    pub(super) org_id: String,
    pub(super) app_id: String,
    pub(super) document_id: String,
}
