//! Whether the gateway has all data that a formation's devices hold.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether the gateway has everything that a formation's devices have offered.
// The variants are ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CompletenessStatus {
    /// Nothing is known to be missing.
    Complete,
    /// Documents are outstanding on a device, or a device is being checked for missed updates. The formation's `links`
    /// tell which.
    CatchingUp,
    /// The leader is unreachable, or isn't observing the formation yet.
    Unknown,
    /// Input was skipped or is blocked; see `gaps`.
    Incomplete,
}

impl CompletenessStatus {
    /// All statuses.
    pub const ALL: [Self; 4] = [Self::Complete, Self::CatchingUp, Self::Unknown, Self::Incomplete];

    /// Returns the status name used in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::CatchingUp => "catching_up",
            Self::Unknown => "unknown",
            Self::Incomplete => "incomplete",
        }
    }
}

/// Why content is missing.
// The variants are ordered by scope, widest first, which is the order in which gaps are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum GapReason {
    /// The formation's genesis or UDP port can't be opened.
    FormationUnavailable,
    /// The formation is held back, because the leader's open file limit is too low for all formations.
    OpenFileLimit,
    /// Devices can't connect, because the formation has no UDP port in the exposed range.
    PortNotExposed,
    /// The organization's journal is at its quota, or the disk is full.
    JournalFull,
    /// A device failed to authenticate.
    HandshakeFailed,
    /// A device has no valid certificate.
    DeviceRejected,
    /// A connected device has stopped sending its writes.
    DeviceNotPushing,
    /// A device sent a frame that is invalid or over the frame limit.
    MalformedFrame,
    /// A document or change is over a size limit.
    DocumentTooLarge,
    /// A document's key is over the limit.
    KeyTooLong,
    /// A document is nested too deeply; the deeper levels read as `null`.
    NestingTooDeep,
    /// A document can't be decoded or stored.
    DocumentRejected,
    /// The formation is at its document quota.
    DocumentQuota,
}

impl GapReason {
    /// Returns the reason name used in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::FormationUnavailable => "formation_unavailable",
            Self::OpenFileLimit => "open_file_limit",
            Self::PortNotExposed => "port_not_exposed",
            Self::JournalFull => "journal_full",
            Self::HandshakeFailed => "handshake_failed",
            Self::DeviceRejected => "device_rejected",
            Self::DeviceNotPushing => "device_not_pushing",
            Self::MalformedFrame => "malformed_frame",
            Self::DocumentTooLarge => "document_too_large",
            Self::KeyTooLong => "key_too_long",
            Self::NestingTooDeep => "nesting_too_deep",
            Self::DocumentRejected => "document_rejected",
            Self::DocumentQuota => "document_quota",
        }
    }
}

/// Content that is missing from a formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Gap {
    /// Why the content is missing.
    pub reason: GapReason,
    /// The document's key, abbreviated if it is over the limit; null if no single document is affected.
    pub document: Option<String>,
    /// The device's endpoint ID, 64 hexadecimal digits; null if no single device is affected.
    pub device: Option<String>,
    /// What happened.
    pub detail: String,
    /// How to fix it.
    pub remedy: String,
    /// Unix time in ms at which the current leader first saw the gap. For `port_not_exposed`, the formation's
    /// creation time.
    pub since: u64,
}

/// The completeness of an active formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormationCompleteness {
    /// The organization that owns the formation.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// Whether the gateway has everything that the formation's devices have offered.
    pub status: CompletenessStatus,
    /// The number of documents that devices have announced and that the gateway hasn't stored, including those of
    /// disconnected devices.
    pub documents_behind: u64,
    /// The number of gaps, including those that aren't listed.
    pub gap_count: u64,
    /// The number of gaps by reason.
    #[schema(value_type = BTreeMap<String, u64>)]
    pub gaps_by_reason: BTreeMap<GapReason, u64>,
    /// Up to 100 gaps, fewer if many formations are incomplete. Empty unless the status is `incomplete`.
    pub gaps: Vec<Gap>,
}
