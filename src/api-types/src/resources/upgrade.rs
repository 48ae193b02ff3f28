//! API types for upgrades.

use peat_gateway_state::record;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A pending upgrade: a member's build supports a newer version than the current cluster version.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UpgradeView {
    /// The target cluster version.
    pub to: u16,
    /// One sentence for each member that blocks the upgrade, with what to do; empty if the upgrade
    /// can be finished now.
    pub held_back_by: Vec<String>,
    /// Milliseconds until the leader finishes the upgrade automatically, provided that nothing blocks it;
    /// null if the leader won't finish it.
    pub automatic_in_ms: Option<u64>,
}

/// Whether the leader or an operator finishes an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Who {
    /// The leader finishes an upgrade.
    Auto,
    /// An operator finishes an upgrade.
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
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct UpgradeOrder {
    /// IDs of members that are down and are either permanently lost or certain to return with a newer build.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
}

/// The cluster's version before and after finishing an upgrade.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RaisedView {
    /// The cluster's version before the request.
    pub from: u16,
    /// The cluster's version now; equal to `from` if there was no upgrade to finish.
    pub to: u16,
}
