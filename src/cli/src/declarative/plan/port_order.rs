//! Orders new formations so that each gets the UDP port that the files state.

use std::collections::BTreeSet;

use super::{Action, Change};
use crate::declarative::live::Live;
use crate::declarative::ports::port_of;

/// Returns the position of a change among those of its phase. A new formation without a port comes after those that
/// have one, so that it doesn't take theirs.
pub(super) fn rank(change: &Change<'_>) -> u32 {
    wanted_by_new(change).map_or(u32::MAX, u32::from)
}

/// Warns about each new formation whose port follows one that no formation has. `changes` are in their final order.
pub(super) fn warn_about_gaps(changes: &mut [Change<'_>], live: &Live) {
    let stored = live.resources.values().filter_map(|stored| port_of(&stored.resource));
    let mut taken: BTreeSet<u16> = stored.collect();
    for change in changes {
        let Some(port) = wanted_by_new(change) else { continue };
        let below = taken.range(..port).next_back().copied();
        if let Some(free) = below.map(|below| below + 1).filter(|free| *free < port) {
            let last = port - 1;
            let ports = if free == last { free.to_string() } else { format!("{free} to {last}") };
            change.warnings.push(format!(
                "it and the following formations may get lower UDP ports than the files state, because no formation \
                 has `mesh_port` {ports}; to prevent that, add a temporary formation for each unused port"
            ));
        }
        taken.insert(port);
    }
}

fn wanted_by_new(change: &Change<'_>) -> Option<u16> {
    let Action::Create(declared) = change.action else { return None };
    port_of(&declared.resource)
}
