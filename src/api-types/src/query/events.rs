//! Query parameters for the journal and for dead letters.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// Selects a page of the journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct JournalQuery {
    /// Only events after this sequence number.
    #[param(default = 0)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The page size: 1 to 1000 events. A page of large events may contain fewer.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// The start position of a live stream of the journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct JournalStreamQuery {
    /// Streams the events after this sequence number. Default: only new events. The `Last-Event-ID`
    /// header, which browsers send when they reconnect, takes precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
}

/// Filters and pagination for dead letters.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DeadLettersQuery {
    /// Only dead letters after this sequence number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The maximum number of items on a page: 1 to 1000.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// Only dead letters of this formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Only dead letters of the document with this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub document_id: Option<String>,
    /// Only dead letters whose last response from the sink contains this text (case-insensitive).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Only events that were dead-lettered at or after this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Only events that were dead-lettered before this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

/// Selects the formation of a document.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct DeliveryQuery {
    /// Only this formation. Default: each one that has a document with the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
}
