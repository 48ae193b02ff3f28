//! Gives new formations the UDP ports that the files state.
//!
//! A formation gets the lowest free port, and no request chooses or changes it. The order of creation is therefore the
//! only control, and whatever it can't achieve is reported.

use std::collections::BTreeSet;

use super::files::Desired;
use super::live::Live;
use super::plan::{Action, Change};
use super::resource::{Resource, Spec};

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

/// Returns a warning for each existing formation whose port isn't the one in the files.
pub(super) fn mismatches(desired: &Desired, live: &Live) -> Vec<String> {
    let mut warnings = Vec::new();
    for declared in &desired.resources {
        let Some(stored) = live.resources.get(&declared.resource.key()) else { continue };
        let why = mismatch(port_of(&declared.resource), port_of(&stored.resource));
        warnings.extend(why.map(|why| declared.problem(why)));
    }
    warnings
}

/// Describes the difference between the port in the files and the actual one, if both are known.
pub(super) fn mismatch(wanted: Option<u16>, actual: Option<u16>) -> Option<String> {
    let wanted = wanted?;
    let actual = actual.filter(|actual| *actual != wanted)?;
    Some(format!(
        "its UDP port is {actual}, not {wanted}, and can't be changed; give its devices the new address, and correct \
         mesh_port"
    ))
}

fn wanted_by_new(change: &Change<'_>) -> Option<u16> {
    let Action::Create(declared) = change.action else { return None };
    port_of(&declared.resource)
}

fn port_of(resource: &Resource) -> Option<u16> {
    let Spec::Formation(formation) = &resource.spec else { return None };
    formation.mesh_port
}
