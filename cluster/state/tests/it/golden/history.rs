//! Samples of the stored types for checkpoints and history retention.

use peat_gateway_state::Command;
use peat_gateway_state::command::{
    CheckpointDocument, Fence, ForgetChanges, PurgeReplacedChanges, ReportHistoryUsage, SavedForm,
    SetHistoryRetention, TrimHistory, TrimmedBase,
};
use peat_gateway_state::record::{
    Document, DocumentCheckpoint, Floor, HistoryRetention, HistoryUsage, Organization,
};

use super::Samples;
use crate::support::make::{app, doc, hash, org};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let retention = HistoryRetention { age_ms: Some(1000), bytes: Some(2000) };
    samples.add("full", &retention);
    let history_retention = Some(retention);
    samples.add("retention", &Organization { history_retention, ..super::organization() });
    let usage = HistoryUsage {
        bytes: 1,
        index_bytes: 2,
        oldest_at: Some(3),
        over_limit: true,
        measured_at: 4,
    };
    samples.add("full", &usage);
    let checkpoint = DocumentCheckpoint { through: 1, bytes: 2, later_changes: 3, later_bytes: 4 };
    samples.add("full", &checkpoint);
    let heads = vec![hash("h")];
    let floor = Floor { sequence: 1, heads: heads.clone(), exact_after: 2 };
    samples.add("full", &floor);
    let trimmed = Document {
        checkpoint: Some(checkpoint),
        floor: Some(floor),
        replaced_bytes: Some(3),
        ..Document::default()
    };
    samples.add("trimmed", &trimmed);
    let saved = SavedForm::Inline(vec![1, 2]);
    let base = TrimmedBase {
        replaces: 1,
        heads: heads.clone(),
        saved: saved.clone(),
        remainder: Some(saved.clone()),
    };
    samples.add("full", &base);

    let set = SetHistoryRetention {
        org_id: org("acme"),
        expected_revision: Some(3),
        retention: history_retention,
    };
    samples.add("full", &set);
    let report = ReportHistoryUsage { fence, org_id: org("acme"), usage };
    samples.add("full", &report);
    let purge = PurgeReplacedChanges {
        fence,
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
    };
    samples.add("full", &purge);
    let checkpoint = CheckpointDocument {
        fence,
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
        through: 1,
        heads: heads.clone(),
        saved,
    };
    samples.add("full", &checkpoint);
    let trim = TrimHistory {
        fence,
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
        floor: 1,
        base: Some(base),
    };
    samples.add("full", &trim);
    let forget = ForgetChanges {
        fence,
        org_id: org("acme"),
        app_id: app("alpha"),
        document: doc("a"),
        through: 1,
        hashes: heads,
    };
    samples.add("full", &forget);
    samples.add_variants(&[
        Command::SetHistoryRetention(set),
        Command::ReportHistoryUsage(report),
        Command::PurgeReplacedChanges(purge),
        Command::CheckpointDocument(checkpoint),
        Command::TrimHistory(trim),
        Command::ForgetChanges(forget),
    ]);
}
