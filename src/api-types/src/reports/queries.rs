//! The results of a document query, and the versions that a policy keeps.

use peat_gateway_state::record::ClockReading;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// A page of the documents that match a query.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QueryResult {
    /// The matches. A page may have fewer than `limit`, or none, although another follows.
    pub documents: Vec<ObservedVersion>,
    /// The `cursor` of the next page, which is also in the `Link` header; null on the last page.
    pub next_cursor: Option<String>,
    /// The number of matches on all pages. Null unless the query sorts or sets `total`.
    pub total: Option<u64>,
    /// The number of examined documents that were left out because their content at that time wasn't kept, or can't be
    /// decoded.
    pub unknown: u64,
    /// False if a match may be missing: `unknown` isn't 0, or a deletion since that time has been forgotten.
    pub complete: bool,
    /// Why the result may not be what was meant, such as a field that no document has. Each is on one page only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The same warnings, each with the parameter that caused it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warning_details: Vec<QueryWarning>,
}

impl QueryResult {
    /// Adds a warning to both `warnings` and `warning_details`.
    pub fn add_warning(&mut self, warning: QueryWarning) {
        self.warnings.push(warning.message.clone());
        self.warning_details.push(warning);
    }
}

/// Why a query's result may not be what was meant.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QueryWarning {
    /// The text, as in `warnings`.
    pub message: String,
    /// The first of `collection`, `bbox`, `filter`, `sort` and `fields` that caused it; null if no parameter did.
    pub parameter: Option<String>,
}

impl QueryWarning {
    /// Creates a warning.
    pub fn new(message: impl Into<String>, parameter: Option<&str>) -> Self {
        Self { message: message.into(), parameter: parameter.map(str::to_owned) }
    }
}

/// A document as the gateway observed it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ObservedVersion {
    /// The document's key.
    pub doc_id: String,
    /// The `document_sequence` of the event that produced it, which tells versions with the same time apart.
    #[serde(default)]
    pub document_sequence: u64,
    /// Unix time in ms at which the gateway observed this version.
    pub last_modified: u64,
    /// When the device wrote it. Absent if the collection has no time field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_time: Option<DeviceTimeView>,
    /// The device that sent it, which is its writer or a relay: a node ID, or else an endpoint ID.
    pub received_from: Option<String>,
    /// The position in the content, if there is one.
    pub position: Option<GeoPosition>,
    /// The document's JSON, or an object of the requested fields by their paths. Null for a deletion.
    #[schema(value_type = Value)]
    pub content: Box<RawValue>,
}

/// When a device wrote a version, according to the collection's time field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeviceTimeView {
    /// Unix time in ms. With a `fallback`, it is the time at which the gateway observed the version.
    pub unix_ms: u64,
    /// Why the device's own time isn't used: it is `missing`, `implausible`, `ahead` of the gateway's, or `unrecorded` for
    /// a deletion and for a version that predates the time field. More values may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// With the fallback `ahead`: by how many ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ahead_ms: Option<u64>,
}

impl DeviceTimeView {
    /// Describes the time of a version that the gateway observed at a Unix time in ms.
    pub fn new(reading: Option<ClockReading>, observed_at: u64) -> Self {
        Self {
            unix_ms: reading.and_then(ClockReading::plausible).unwrap_or(observed_at),
            fallback: reading.map_or(Some("unrecorded"), ClockReading::fallback).map(str::to_owned),
            ahead_ms: if let Some(ClockReading::Ahead(ms)) = reading { Some(ms) } else { None },
        }
    }
}

/// A position in WGS 84.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct GeoPosition {
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}
