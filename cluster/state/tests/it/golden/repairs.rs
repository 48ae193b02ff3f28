//! Samples of the stored types for repairing and verifying destinations.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::Samples;
use crate::support::make::{self, app, doc, org, sink_id};

pub(super) fn add(samples: &mut Samples) {
    let checkpoint = || Some("offset 7".to_owned());
    let advance = make::advance("acme", "S1", 3, &[]);
    samples.add("checkpoint", &CursorAdvance { checkpoint: checkpoint(), ..advance });
    let cursor = Cursor { origin: Some(300), checkpoint: checkpoint(), ..Cursor::default() };
    samples.add("checkpoint", &cursor);
    let delivered = Some(300);
    samples.add("delivered", &CursorAdvance { delivered, ..make::advance("acme", "S1", 3, &[]) });
    samples.add("delivered", &Cursor { delivered, ..Cursor::default() });
    let event_id = Some(make::hash("event"));
    let document = Some((app("alpha"), doc("notes:1")));
    samples.add("event", &Attempt { event_id, document, ..make::attempt(300) });
    samples.add_variants(&[RepairFrom::After(300), RepairFrom::Origin, RepairFrom::Snapshot]);
    let reason = || "the table is empty".to_owned();
    let warnings = vec!["compacted".to_owned()];
    samples.add_variants(&[
        SinkUpdate::Lost {
            round: Some(9),
            from: RepairFrom::After(7),
            reason: reason(),
            checkpoint: checkpoint(),
        },
        SinkUpdate::Warnings(warnings.clone()),
    ]);
    let repair = Repair { at: 1, reason: reason(), after: 7, through: 300, by_snapshot: true };
    samples.add("full", &repair);
    let repairs = Some(vec![repair]);
    let warnings = Some(warnings);
    samples.add("repaired", &SinkHistory { repairs, warnings, ..SinkHistory::default() });
    samples.add_variants(&[AuditAction::RepairSink]);

    let start = StartJob::VerifySink { org_id: org("acme"), sink_id: sink_id("S1"), repair: true };
    samples.add_variants(&[start]);
    samples.add_variants(&[JobTask::VerifySink { sink_id: sink_id("S1"), repair: true }]);
    let kind = DifferenceKind::Extra;
    samples.add_variants(&[DifferenceKind::Missing, DifferenceKind::Different, kind]);
    let difference = Difference { app_id: app("alpha"), document: doc("notes:1"), kind };
    samples.add("full", &difference);
    let differences = vec![difference];
    let comparison = Comparison { equal: 300, different: 3, repaired: 2, skipped: 1, differences };
    samples.add("full", &comparison);
    samples
        .add("compared", &JobProgress { comparison: Some(comparison), ..JobProgress::default() });
}
