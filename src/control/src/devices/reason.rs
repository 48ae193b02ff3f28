//! Why a device is in its state. Listings, pages and problems all show this one reason.

use std::fmt;

use peat_gateway_state::record::PresenceState;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::device::{Device, Exemption};
use super::roster::Roster;

/// How long after a contact through a relay a device counts as relayed.
const RELAYED_MS_MAX: u64 = 120_000;

/// Why a device is silent, disconnected, or not known to be connected. Times are Unix ms. It is displayed as a clause about the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Its mesh library is or recently was in contact, but its application has stopped writing.
    HeartbeatOverdue {
        /// Whether it has a connection.
        is_connected: bool,
    },
    /// Nothing has been heard of it within its interval.
    ContactOverdue {
        /// `None` if it has never been in contact.
        last_contact: Option<u64>,
    },
    /// It is overdue, and the gateway would reject it.
    CertificateExpired {
        /// When the certificate expired.
        expired_at: u64,
    },
    /// Contact is expected only because it hasn't delivered documents that it announced.
    DocumentsOutstanding {
        /// The number of documents.
        count: u64,
    },
    /// It has no connection, and hasn't had the time to reconnect yet.
    AwaitingReconnect,
    /// It is in contact through another device.
    Relayed,
    /// It connected once, briefly.
    PassingClient,
    /// Its device now connects with another key.
    FormerKey,
}

impl Reason {
    /// Returns the name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Self::HeartbeatOverdue { .. } => "heartbeat_overdue",
            Self::ContactOverdue { .. } => "contact_overdue",
            Self::CertificateExpired { .. } => "certificate_expired",
            Self::DocumentsOutstanding { .. } => "documents_outstanding",
            Self::AwaitingReconnect => "awaiting_reconnect",
            Self::Relayed => "relayed",
            Self::PassingClient => "passing_client",
            Self::FormerKey => "former_key",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::HeartbeatOverdue { is_connected: true } => {
                formatter.write_str("it is connected, but its heartbeat document is overdue")
            }
            Self::HeartbeatOverdue { is_connected: false } => {
                formatter.write_str("its heartbeat document is overdue")
            }
            Self::ContactOverdue { last_contact: Some(at) } => {
                write!(formatter, "its last contact was at {}", timestamp(at))
            }
            Self::ContactOverdue { last_contact: None } => {
                formatter.write_str("it has never been in contact")
            }
            Self::CertificateExpired { expired_at } => {
                write!(formatter, "its certificate expired at {}", timestamp(expired_at))
            }
            Self::DocumentsOutstanding { count: 1 } => {
                formatter.write_str("it left 1 document outstanding")
            }
            Self::DocumentsOutstanding { count } => {
                write!(formatter, "it left {count} documents outstanding")
            }
            Self::AwaitingReconnect => {
                formatter.write_str("it has no connection now, and may be reconnecting")
            }
            Self::Relayed => formatter.write_str("it is in contact through another device"),
            Self::PassingClient => {
                formatter.write_str("it connected once, briefly, so no contact is expected")
            }
            Self::FormerKey => {
                formatter.write_str("its node ID has had another key since the last rotation")
            }
        }
    }
}

impl Roster {
    /// Returns why a device is in its state. A silent device always has a reason.
    pub fn reason(&self, device: &Device) -> Option<Reason> {
        match self.state(device) {
            PresenceState::Silent => Some(self.reason_for_silence(device)),
            PresenceState::Disconnected => self.reason_for_absence(device),
            PresenceState::Connected if !device.is_connected() => Some(Reason::AwaitingReconnect),
            _ => None,
        }
    }

    fn reason_for_silence(&self, device: &Device) -> Reason {
        if device.is_connected() {
            return Reason::HeartbeatOverdue { is_connected: true };
        }
        if let Some(expired_at) = device.locked_out_at {
            return Reason::CertificateExpired { expired_at };
        }
        if let Some(outstanding) = outstanding(device) {
            return outstanding;
        }
        let contact = device.last_contact.zip(self.expectation(device).interval_ms);
        let has_contact = contact.is_some_and(|(at, ms)| self.now <= at.saturating_add(ms));
        if has_contact && self.misses_heartbeat(device, 0) {
            return Reason::HeartbeatOverdue { is_connected: false };
        }
        Reason::ContactOverdue { last_contact: device.last_contact }
    }

    fn reason_for_absence(&self, device: &Device) -> Option<Reason> {
        let last_seen = device.peer.as_ref().map(|peer| peer.last_seen);
        let is_recent = device.relayed_at.is_some_and(|at| self.now < at + RELAYED_MS_MAX);
        if is_recent && device.relayed_at > last_seen {
            return Some(Reason::Relayed);
        }
        let exemption = device.exemption.map(|exemption| match exemption {
            Exemption::PassingClient => Reason::PassingClient,
            Exemption::FormerKey => Reason::FormerKey,
        });
        outstanding(device).or(exemption)
    }
}

/// Returns the reason of a device that would be exempt if it had delivered its documents.
fn outstanding(device: &Device) -> Option<Reason> {
    let count = device.left_outstanding;
    (count > 0).then_some(Reason::DocumentsOutstanding { count })
}

fn timestamp(unix_ms: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp((unix_ms / 1000).cast_signed()).ok();
    time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_else(|| unix_ms.to_string())
}
