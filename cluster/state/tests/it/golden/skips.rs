//! Golden bytes of the records and commands about what sinks lack.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::{Samples, filter};
use crate::support::make::{app, doc, org, sink_id};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    use SkipReason::*;
    samples.add_variants(&[
        StartedLater,
        Filtered,
        Seek,
        Moved,
        Reformatted,
        Lost,
        Discarded,
        Unrecorded,
    ]);
    let mut scope = BackfillScope::default();
    scope.app_id = Some(app("alpha"));
    scope.collection = Some("c".into());
    scope.document = Some(doc("c:1"));
    samples.add("full", &scope);
    let position = Some((app("alpha"), doc("c:0")));
    let mut backfill = Backfill::default();
    backfill.index = 1;
    backfill.scope = scope.clone();
    backfill.resends = true;
    backfill.position = position.clone();
    backfill.sent = 2;
    samples.add("full", &backfill);
    let pending = PendingRepair::new(1, RepairFrom::After(2), "restored".into(), Some("3".into()));
    samples.add("full", &pending);
    let mut opening = Opening::default();
    opening.destination = 1;
    opening.is_move_harmless = true;
    opening.format = Some(2);
    opening.through = 3;
    samples.add("full", &opening);
    let mut coverage = Coverage::default();
    coverage.filter = filter();
    coverage.open(&SinkFilter::default(), opening, 4, 5);
    coverage.skips[0].filled = vec![scope.clone()];
    samples.add("full", &coverage.skips[0]);
    coverage.backfills = vec![backfill];
    coverage.repair = Some(pending.clone());
    coverage.reformatted_through = 6;
    samples.add("full", &coverage);

    samples.add_variants(&[
        CoverageChange::Backfill { scope, resends: true },
        CoverageChange::Dismiss,
        CoverageChange::Repair(true),
    ]);
    samples.add_variants(&[
        CoverageUpdate::Opened(opening),
        CoverageUpdate::Backfilled { index: 1, position, sent: 2 },
        CoverageUpdate::Lost(pending),
    ]);
    let change = ChangeCoverage::new(org("acme"), sink_id("S1"), CoverageChange::Dismiss);
    let report = ReportCoverage::new(
        fence,
        (org("acme"), sink_id("S1")),
        1,
        CoverageUpdate::Opened(opening),
    );
    let deletions = SendDeletions::new(org("acme"), app("alpha"));
    samples.add("full", &change);
    samples.add("full", &report);
    samples.add("full", &deletions);
    samples.add_variants(&[
        Extension::ChangeCoverage(change),
        Extension::SendDeletions(deletions),
        Extension::ReportCoverage(report),
    ]);
}
