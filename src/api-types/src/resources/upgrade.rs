//! API types for upgrades.

use peat_gateway_cluster::{Raised, Upgrade};
use peat_gateway_state::record;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A pending upgrade: a member's build supports a newer version than the current cluster version.
#[derive(Serialize, ToSchema)]
pub(crate) struct UpgradeView {
    /// The target cluster version.
    pub(crate) to: u16,
    /// One sentence for each member that blocks the upgrade, with what to do; empty if the upgrade
    /// can be finished now.
    pub(crate) held_back_by: Vec<String>,
    /// Milliseconds until the leader finishes the upgrade automatically, provided that nothing blocks it;
    /// null if the leader won't finish it.
    pub(crate) automatic_in_ms: Option<u64>,
}

impl From<Upgrade> for UpgradeView {
    fn from(upgrade: Upgrade) -> Self {
        let milliseconds =
            |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self {
            to: upgrade.to,
            held_back_by: upgrade.held_back_by,
            automatic_in_ms: upgrade.automatic_in.map(milliseconds),
        }
    }
}

/// Whether the leader or an operator finishes an upgrade.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Who {
    Auto,
    Manual,
}

impl From<record::Upgrade> for Who {
    fn from(upgrade: record::Upgrade) -> Self {
        match upgrade {
            record::Upgrade::Auto => Who::Auto,
            record::Upgrade::Manual => Who::Manual,
        }
    }
}

impl From<Who> for record::Upgrade {
    fn from(who: Who) -> Self {
        match who {
            Who::Auto => record::Upgrade::Auto,
            Who::Manual => record::Upgrade::Manual,
        }
    }
}

/// A request to finish an upgrade, with the members that are not required to respond.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct UpgradeOrder {
    /// IDs of members that are down and are either permanently lost or certain to return with a newer build.
    pub(crate) without: Vec<String>,
}

/// The cluster's version before and after finishing an upgrade.
#[derive(Serialize, ToSchema)]
pub(crate) struct RaisedView {
    /// The cluster's version before the request.
    pub(crate) from: u16,
    /// The cluster's version now; equal to `from` if there was no upgrade to finish.
    pub(crate) to: u16,
}

impl From<Raised> for RaisedView {
    fn from(raised: Raised) -> Self {
        Self { from: raised.from, to: raised.to }
    }
}
