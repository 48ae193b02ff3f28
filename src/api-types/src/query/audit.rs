//! Query parameters for searching and exporting an audit chain.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::audit::export::ExportFormat;

/// Filters for the entries of an audit chain.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AuditSearchQuery {
    /// Only entries about this formation, including its certificates, tokens and documents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Only entries whose principal name contains this text (case-insensitive).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// Only entries with one of these actions or true names, such as `erase_document`, separated by commas. An entry's
    /// true name is in its detail `operation`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<String>,
    /// Only entries about this target or a target below it, such as `certificate/acme/field`. A resource's name
    /// can replace its generated ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Only entries with this result: `done`, an error code, or `refused` for all rejected requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// Only entries of the request with this `x-request-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// Only entries whose target or details contain this text (case-insensitive), or the entry with
    /// this hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Only entries written at or after this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Only entries written before this Unix time in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// Only entries with a number greater than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// Only entries with a number less than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<u64>,
}

/// The page size of an audit search.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AuditLimitQuery {
    /// The page size: 1 to 1000 entries. One request scans at most 10,000 entries, so a short page
    /// may still have a `Link` header.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// The file format of an audit export.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AuditFormatQuery {
    /// The file format: `jsonl`, the default, can be verified; `csv` is for spreadsheets.
    #[param(inline)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<ExportFormat>,
}
