//! Forwarding of audit chains to an external destination, such as a SIEM.

use minicbor::{Decode, Encode};

use super::SinkKind;
use crate::ids::OrgId;

/// The destination of an audit chain, and which entries the destination gets.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardingSettings {
    /// The destination, in the same format as a sink's.
    #[n(0)]
    pub sink_type: SinkKind,
    /// Whether to forward only checkpoints.
    #[n(1)]
    pub checkpoints_only: bool,
    /// Whether to also forward all organizations' chains. Applies only to the cluster's configuration.
    #[n(2)]
    pub all_chains: bool,
}

/// The forwarding configuration of one chain. Its positions are [`super::AuditMark::Forwarded`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forwarding {
    /// The organization that owns the configuration; `None` for the cluster.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The settings that an administrator configured.
    #[n(1)]
    pub settings: ForwardingSettings,
    /// Log index of the command that set the settings.
    #[n(2)]
    pub revision: u64,
    /// Why the last attempt failed; `None` after a success.
    #[n(3)]
    pub failure: Option<String>,
}
