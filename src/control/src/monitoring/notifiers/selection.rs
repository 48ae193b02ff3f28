//! Narrows the problems of a notifier that has a selector to those of its devices.

use std::collections::BTreeSet;

use peat_gateway_documents::query::{Selector, Subject};
use peat_gateway_host::problems::ProblemDevice;
use peat_gateway_state::record::NotifiedProblem;

/// A current problem, or the ending of a former one.
pub(super) struct Found {
    pub(super) problem: NotifiedProblem,
    /// The formation that has it.
    pub(super) formation: Option<String>,
    /// The one device that has it.
    pub(super) device: Option<ProblemDevice>,
}

/// Returns the problems of the devices that a selector matches. An `open` problem whose device no longer matches gets
/// an ending, so that it isn't announced as fixed.
pub(super) fn of_devices<'f>(
    selector: &Selector,
    found: impl Iterator<Item = &'f Found>,
    open: &[NotifiedProblem],
) -> Vec<NotifiedProblem> {
    let open: BTreeSet<_> = open.iter().map(NotifiedProblem::identity).collect();
    let select = |Found { problem, formation, device }: &Found| {
        let ProblemDevice { name, labels } = device.as_ref()?;
        let formation = formation.as_deref()?;
        if selector.matches(Subject { name, formation, state: None, labels }) {
            return Some(problem.clone());
        }
        let mut ended = open.contains(&problem.identity()).then(|| problem.clone())?;
        ended.ending = Some("no longer selected".to_owned());
        Some(ended)
    };
    found.filter_map(select).collect()
}
