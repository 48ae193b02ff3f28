//! Golden bytes of the records and commands about what sinks lack.

use peat_gateway_state::codec::encode;
use peat_gateway_state::command::*;
use peat_gateway_state::record::{
    DeletedDestination, DeletedSink, DeliveryPeriod, DeliveryPeriods, KnownDifferences,
    SinkLocation, WithheldContent, *,
};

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
        Withheld,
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
    add_periods(samples, coverage, opening);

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
    samples.add_nested(&[
        Command::ChangeCoverage(change),
        Command::SendDeletions(deletions),
        Command::ReportCoverage(report),
    ]);
}

fn add_periods(samples: &mut Samples, mut coverage: Coverage, mut opening: Opening) {
    let location = SinkLocation { fingerprint: 1, removes_content: true };
    samples.add("full", &location);
    opening.location = Some(location);
    opening.acknowledged = Some(2);
    samples.add("location", &opening);
    let period = DeliveryPeriod {
        location: Some(location),
        filter: filter(),
        after: 1,
        through: 2,
        first_head: 3,
        last_head: 4,
        is_backfilled: true,
    };
    samples.add("full", &period);
    let periods = DeliveryPeriods {
        former: vec![period.clone()],
        current: Some(period.clone()),
        dismissed_at: 5,
    };
    samples.add("full", &periods);
    let mut withheld = WithheldContent::new(app("alpha"), doc("c:1"), 1, Some("no key".into()));
    withheld.last = 2;
    withheld.is_accepted = true;
    samples.add("full", &withheld);
    samples.add_variants(&[CoverageUpdate::Withheld(vec![withheld.clone()])]);
    coverage.periods = Some(periods);
    coverage.withheld = Some(vec![withheld]);
    samples.add("periods", &coverage);
    let difference =
        Difference { app_id: app("alpha"), document: doc("c:1"), kind: DifferenceKind::Missing };
    let known =
        KnownDifferences { count: 2, listed: vec![difference], through: 3, is_accepted: true };
    samples.add("full", &known);
    coverage.differences = Some(known);
    samples.add("differences", &coverage);

    let sink =
        DeletedSink { sink_id: sink_id("S1"), name: Some("db".into()), created_at: 1, period };
    samples.add("full", &sink);
    let mut deleted = DeletedDestination { format: 1, reformatted_through: 2, sinks: None };
    // Before version 11, the row was a pair.
    assert_eq!(encode(&deleted), encode(&(1_u32, 2_u64)));
    deleted.sinks = Some(vec![sink]);
    samples.add("full", &deleted);
}
