//! API types for the presence of devices.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::{GeoPosition, LinkView};

/// The state of a device that is listed, and has no key yet.
pub const NOT_ENROLLED: &str = "not_enrolled";

/// Whether a device is in contact.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DevicePresenceView {
    /// The device's current endpoint ID: 64 hexadecimal digits. Empty while it is `not_enrolled`.
    pub endpoint_id: String,
    /// The node ID in the device's certificate, or else the one in a heartbeat or a static peer from which its key is
    /// derived. Null if neither is known, or if the caller lacks permission to read certificates.
    pub node_id: Option<String>,
    /// `connected`; `disconnected`; `silent` once it has exceeded its contact interval; `retired`; `never_seen`; or
    /// `not_enrolled` if it is only listed. More may be added.
    pub state: String,
    /// What operators say about the device. Omitted if it has none, or if the caller lacks permission to read certificates.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Whether the device is in the formation's inventory, and so is listed even without a key.
    #[serde(default)]
    #[schema(required = false)]
    pub listed: bool,
    /// Why a device is `silent`: `heartbeat_overdue`, `contact_overdue`, `certificate_expired` or `documents_outstanding`.
    /// A `disconnected` one may have `relayed`, `passing_client`, `former_key` or `documents_outstanding`. A `connected`
    /// one has `awaiting_reconnect` while it has no connection, as after a restart. Otherwise null. More may be added.
    #[serde(default)]
    pub reason: Option<String>,
    /// The reason in words, as in the device's problem.
    #[serde(default)]
    pub explanation: Option<String>,
    /// Unix time in ms at which the device entered the state; null if it was never seen.
    pub since: Option<u64>,
    /// Unix time in ms of its last connection or relayed heartbeat, to within a minute.
    pub last_contact: Option<u64>,
    /// The device's own contact interval, or else a selector's or the formation's. Null if no contact is expected of it.
    pub interval_ms: Option<u64>,
    /// Whether the device's interval overrides the formation's.
    pub has_own_interval: bool,
    /// Unix time in ms until which its silence isn't a problem; null unless the device or its formation is muted.
    pub muted_until: Option<u64>,
    /// Whether an operator has retired the device. A connected one gets that state when it disconnects.
    pub retired: bool,
    /// The keys that the device has had, oldest first. The last is its current one.
    #[serde(default)]
    #[schema(required = false)]
    pub keys: Vec<DeviceKeyView>,
    /// The documents that it has announced under any of these keys and that the gateway still waits for.
    #[serde(default)]
    #[schema(required = false)]
    pub outstanding: u64,
    /// The latest round-trip time of its link.
    #[serde(default)]
    pub round_trip_ms: Option<u64>,
    /// The device's own budget for its link, or else the formation's.
    #[serde(default)]
    pub hourly_budget_bytes: Option<u64>,
    /// Unix time in ms since which its link's traffic is far out of proportion to its changes; null if it isn't.
    #[serde(default)]
    pub excess_traffic_since: Option<u64>,
    /// What its documents report. Present only if the request has `units=true` and the device has such a document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<DeviceUnit>,
    /// The IDs by which the key of a document can name it, whatever the caller may see. They are never sent.
    #[serde(skip)]
    pub known_ids: Vec<String>,
}

/// What a device's heartbeat and its position document report about it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeviceUnit {
    /// The field `callsign`, or else `name`.
    pub callsign: Option<String>,
    /// The position in its heartbeat, or else in its newest document that has one.
    pub position: Option<GeoPosition>,
    /// The key of the document that has the position, or else of the heartbeat.
    pub doc_id: String,
    /// Unix time in ms at which the gateway observed the latest version of that document.
    pub last_modified: u64,
    /// When the device wrote that version. Absent if the collection has no time field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_time: Option<crate::DeviceTimeView>,
    /// Up to 24 numbers, booleans and short texts of the two documents, by their dotted paths.
    pub values: BTreeMap<String, Value>,
    /// The keys of its heartbeat and of its documents with a position, up to 20.
    pub documents: Vec<String>,
}

/// One of the keys that a device has had.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeviceKeyView {
    /// The key, which is also an endpoint ID.
    pub endpoint_id: String,
    /// The node ID for which it was certified; null if it wasn't, or if the caller lacks permission to read certificates.
    pub node_id: Option<String>,
    /// `valid`, `expired`, `revoked`, `reissued` for a later key, or `none`; null if the caller lacks permission to read
    /// certificates.
    pub certificate: Option<String>,
    /// Why the key has a successor: `reissued` by a rotation, or `rekeyed` or `replaced` according to an operator. Null for
    /// the current key.
    pub change: Option<String>,
    /// Unix time in ms of that change.
    pub changed_at: Option<u64>,
    /// Whether the key has a connection to the gateway.
    pub connected: bool,
    /// Unix time in ms of its last connection; null if none is recorded.
    pub last_seen: Option<u64>,
    /// The documents that were announced under this key and have never arrived, even if the key is revoked.
    pub undelivered: u64,
}

/// A device with its link and its contacts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeviceDetail {
    /// Whether the device is in contact.
    #[serde(flatten)]
    pub presence: DevicePresenceView,
    /// Its latest link to the gateway, under whichever key; null if none is recorded.
    pub link: Option<LinkView>,
    /// The IDs of up to 20 undelivered documents per key, as far as the gateway knows them. Empty if the caller lacks
    /// permission to read documents.
    pub outstanding_documents: Vec<String>,
    /// The hours of the last week in which it was connected, oldest first.
    pub contacts: Vec<ContactHourView>,
}

/// A device's connections during one hour.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ContactHourView {
    /// Unix time in ms at which the hour began.
    pub began_at: u64,
    /// The minutes of the hour, from 0 to 59, during which the device was connected.
    pub minutes: Vec<u32>,
    /// The number of connections that began.
    pub connections: u64,
    /// Bytes received from the device.
    pub received_bytes: u64,
    /// Bytes sent to the device.
    pub sent_bytes: u64,
    /// The share of the packets to the device that were lost, from 0 to 1.
    pub loss: Option<f64>,
    /// The highest smoothed round-trip time.
    pub round_trip_ms: Option<u64>,
}

/// What is expected of a formation's devices, and how many are in each state.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FormationPresence {
    /// A device without an interval of its own is silent after this long without contact.
    pub interval_ms: Option<u64>,
    /// Unix time in ms until which no device's silence is a problem; null unless the formation is muted.
    pub muted_until: Option<u64>,
    /// An update of the document `<collection>:<node ID>` counts as contact with that device, whoever relays it.
    pub heartbeat_collection: Option<String>,
    /// Devices with a connection to the gateway.
    pub connected: u64,
    /// Devices without a connection that aren't overdue.
    pub disconnected: u64,
    /// Devices that have exceeded their interval, and aren't muted.
    pub silent: u64,
    /// Devices that have exceeded their interval, and are muted.
    pub muted: u64,
    /// Devices from which no contact is expected.
    pub retired: u64,
    /// Devices that have a certificate and have never been in contact.
    pub never_seen: u64,
    /// Devices that are listed, and have yet to enroll.
    #[serde(default)]
    #[schema(required = false)]
    pub not_enrolled: u64,
    /// The contact interval of the devices that each selector matches. Omitted if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub selector_intervals_ms: BTreeMap<String, u64>,
    /// The selectors that have an interval or are muted, with the devices that they match. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub selectors: Vec<SelectorView>,
    /// Unix time in ms of the last contact, if no device is connected although one has no interval to explain that.
    pub lost_since: Option<u64>,
}

/// What is expected of the devices that a selector matches.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SelectorView {
    /// The condition on labels.
    pub selector: String,
    /// Replaces the formation's interval. If several selectors match a device, the shortest applies.
    pub interval_ms: Option<u64>,
    /// Unix time in ms until which the devices' silence isn't a problem.
    pub muted_until: Option<u64>,
    /// The number of devices that it matches now.
    pub devices: u64,
}

/// Changes what is expected of a device or a formation. Omitted fields stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PresenceUpdate {
    /// The longest expected time without contact, in ms: at least 10,000. 0 removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
    /// Silence isn't a problem for this many ms from now. 0 ends the muting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mute_ms: Option<u64>,
    /// For a device: whether no more contact is expected. The retirement ends if the device returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retired: Option<bool>,
    /// For a formation: the collection whose documents are heartbeats. An empty name removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat_collection: Option<String>,
    /// For a device: the node ID or endpoint ID of the device that it succeeds. It inherits the settings and the history
    /// of that one, but not its certificate or its revocation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// With `replaces`: whether only the key is new, so that the device still has the old one's documents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_documents: Option<bool>,
    /// For a device: the node ID or endpoint ID of a predecessor that becomes a device of its own again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlink: Option<String>,
    /// For a device: the labels to set. Null or an empty value removes one, and omitted ones stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, Option<String>>>,
    /// For a formation: applies `interval_ms` and `mute_ms` only to the devices that this selector matches, now or
    /// later, such as `team = "north"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// For a formation: replaces the intervals of all selectors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector_intervals_ms: Option<BTreeMap<String, u64>>,
}

/// Evidence that a device reaches the gateway through another: a document whose key names the device has arrived from
/// the other one since the device was last connected.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RelayView {
    /// The device's endpoint ID.
    pub endpoint_id: String,
    /// The endpoint ID of the device that delivered the document. There may be further relays between the two.
    pub via: String,
    /// Unix time in ms at which the document arrived.
    pub observed_at: u64,
}
