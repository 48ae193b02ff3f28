//! Compares the formations' UDP ports with those that the files state.
//!
//! A formation gets the lowest free port, and no request chooses or changes it. The order of creation is therefore the
//! only control, and whatever it can't achieve is reported.

use super::files::Desired;
use super::live::Live;

use super::resource::{Resource, Spec};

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

pub(super) fn port_of(resource: &Resource) -> Option<u16> {
    let Spec::Formation(formation) = &resource.spec else { return None };
    formation.mesh_port
}
