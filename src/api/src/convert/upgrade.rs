//! Conversions for upgrades.

use peat_gateway_api_types::{RaisedView, UpgradeView};
use peat_gateway_cluster::{Upgrade, VersionRaised};

/// Describes a pending upgrade.
pub(crate) fn upgrade_view(upgrade: Upgrade) -> UpgradeView {
    let milliseconds =
        |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    UpgradeView {
        to: upgrade.to,
        held_back_by: upgrade.held_back_by,
        automatic_in_ms: upgrade.automatic_in.map(milliseconds),
    }
}

/// Describes the result of finishing an upgrade.
pub(crate) fn raised_view(raised: VersionRaised) -> RaisedView {
    RaisedView { from: raised.from, to: raised.to }
}
