//! Organizations, their quotas and the counters that quotas are checked against.

use minicbor::decode::{Decoder, Error as DecodeError};
use minicbor::encode::{Encoder, Error as EncodeError, Write};
use minicbor::{Decode, Encode};
use serde::Serialize;

use super::{AuditHead, HistoryRetention, LastChange};
use crate::ids::OrgId;

/// An organization: a tenant whose data no other organization sees.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Organization {
    /// Chosen by the user, never changed.
    #[n(0)]
    pub org_id: OrgId,
    /// Human-readable name, 1–1024 bytes.
    #[n(1)]
    pub display_name: String,
    /// The organization's resource limits.
    #[n(2)]
    pub quotas: OrganizationQuotas,
    /// Unix time in ms, stamped by the leader.
    #[n(3)]
    pub created_at: u64,
    /// Log index of the command that wrote this version; the `ETag`.
    #[n(4)]
    pub revision: u64,
    /// The principal that wrote this revision. Since version 7.
    #[n(5)]
    pub changed: Option<LastChange>,
    /// How much document history is kept; `None` keeps everything. Since version 8.
    #[n(6)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_retention: Option<HistoryRetention>,
}

/// An organization's row: its record, followed by the head of its audit chain.
///
/// The row holds two consecutive values (a CBOR sequence, RFC 8742). The second is added with the audit
/// entry of the command that creates the organization. A deleted organization's head has its own row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrganizationRow {
    /// The organization's record, the first CBOR value of the row.
    pub organization: Organization,
    /// The head of its audit chain; `None` while the organization is being created.
    pub audit_head: Option<AuditHead>,
}

impl<C> Encode<C> for OrganizationRow {
    fn encode<W: Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        self.organization.encode(encoder, context)?;
        self.audit_head.iter().try_for_each(|head| head.encode(encoder, context))
    }
}

impl<'b, C> Decode<'b, C> for OrganizationRow {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, DecodeError> {
        let organization = Organization::decode(decoder, context)?;
        let audit_head = if decoder.position() < decoder.input().len() {
            Some(AuditHead::decode(decoder, context)?)
        } else {
            None
        };
        Ok(Self { organization, audit_head })
    }
}

/// An organization's resource limits. A command that would exceed one is rejected with `quota_exceeded`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct OrganizationQuotas {
    /// Maximum number of formations.
    #[n(0)]
    pub max_formations: u32,
    /// Maximum number of valid certificates per formation.
    #[n(1)]
    pub max_peers_per_formation: u32,
    /// Maximum number of live documents per formation. An additional one is not acknowledged and raises an alarm.
    #[n(2)]
    pub max_documents_per_formation: u32,
    /// Maximum number of sinks.
    #[n(3)]
    pub max_cdc_sinks: u32,
    /// Maximum number of enrollments per hour.
    #[n(4)]
    pub max_enrollments_per_hour: u32,
    /// Maximum size in bytes of the untrimmed journal. When it is full, acks to the mesh are delayed.
    #[n(5)]
    pub max_journal_bytes: u64,
}

impl Default for OrganizationQuotas {
    /// The defaults of `reference/upstream-gateway.md` §1.4, and 4 GiB of journal.
    fn default() -> Self {
        Self {
            max_formations: 10,
            max_peers_per_formation: 100,
            max_documents_per_formation: 10_000,
            max_cdc_sinks: 5,
            max_enrollments_per_hour: 1000,
            max_journal_bytes: 4 << 30,
        }
    }
}

/// An organization's running totals, so that quotas can be checked without scanning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct OrganizationCounters {
    /// Formations that exist.
    #[n(0)]
    pub formations: u32,
    /// Sinks that exist.
    #[n(1)]
    pub sinks: u32,
    /// Sequence of the newest journaled event; 0 before the first.
    #[n(2)]
    pub journal_last: u64,
    /// Sequence of the newest event that was trimmed; rows up to it are gone.
    #[n(3)]
    pub journal_trimmed: u64,
    /// Total size of the remaining journal rows, in bytes.
    #[n(4)]
    pub journal_bytes: u64,
    /// The journal's last sequence when the cluster reached version 6, if documents existed then. Up to this
    /// value, [`super::Document::sequence`] is only a unique number and not a real journal position.
    #[n(5)]
    pub numbered_through: Option<u64>,
    /// The number of [`crate::keys::missed_deletion`] rows; `None` if there are none. Since version 12.
    #[n(6)]
    pub missed_deletions: Option<u32>,
}
