//! Event payloads for an operator's responses to incidents.

use serde::{Deserialize, Serialize};

/// An operation that the cluster has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OperationDone {
    /// `erase`, `revoke`, `rotate`, `backfill`, `move` or `back-up`.
    pub operation: String,
    /// The document, key or secret that it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
}

/// Whether a document is readable, a key is accepted, or a secret is the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SubjectSeen {
    /// As in [`OperationDone::ended`]. A subject that nothing has ended must be alive.
    pub subject: String,
    /// Where it was looked for, such as `the sink`.
    pub place: String,
    /// Whether it was found there.
    pub is_alive: bool,
}
