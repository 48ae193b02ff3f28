//! Where an audit chain is copied to, such as a SIEM.

use minicbor::{Decode, Encode};

use super::SinkKind;
use crate::ids::OrgId;

/// The destination of an audit chain, and which entries the destination gets.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardingSettings {
    /// The destination, described as a sink's is.
    #[n(0)]
    pub sink_type: SinkKind,
    /// Whether all entries but checkpoints are left out.
    #[n(1)]
    pub checkpoints_only: bool,
    /// Whether the chains of all organisations are forwarded too. Counts for the cluster's forwarding only.
    #[n(2)]
    pub all_chains: bool,
}

/// The forwarding of one chain. Its positions are [`super::AuditMark::Forwarded`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forwarding {
    /// The organisation that owns the forwarding; `None` for the cluster.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// What an administrator has set.
    #[n(1)]
    pub settings: ForwardingSettings,
    /// Log index of the command that set the settings.
    #[n(2)]
    pub revision: u64,
    /// Why the last attempt failed; `None` after a success.
    #[n(3)]
    pub failure: Option<String>,
}
