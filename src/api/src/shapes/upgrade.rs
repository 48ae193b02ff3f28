//! The JSON of upgrades.

use peat_gateway_cluster::{Raised, Upgrade};
use peat_gateway_state::record;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An upgrade that isn't finished: a member's build supports a newer version than the cluster has.
#[derive(Serialize, ToSchema)]
pub(crate) struct UpgradeView {
    /// The cluster version that the upgrade leads to.
    pub(crate) to: u16,
    /// A sentence for each member that blocks the upgrade, with what to do; empty where the upgrade
    /// can be finished now.
    pub(crate) held_back_by: Vec<String>,
    /// Milliseconds until the leader finishes the upgrade by itself, if nothing gets in the way;
    /// null where it won't.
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

/// An order to finish an upgrade, with the lost members that needn't answer.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct UpgradeOrder {
    /// Ids of members that are down: lost for good, or sure to come back with a newer build.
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
