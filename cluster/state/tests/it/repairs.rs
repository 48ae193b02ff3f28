//! Checkpoints, repairs, warnings and verification of sinks, and the version gates of these and of images.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::REPAIR_FROM;

use crate::dead_letters::{cursor, journalled, journalled_in};
use crate::delivery::{advance, report, sink};
use crate::support::Cluster;
use crate::support::make::{self, org, sink_id};

fn lost(round: Option<u64>, from: RepairFrom) -> SinkUpdate {
    SinkUpdate::Lost {
        round,
        from,
        reason: "rows are gone".into(),
        checkpoint: Some("left".into()),
    }
}

/// Reports a loss in the cursor's current round.
fn lose(cluster: &mut Cluster, from: RepairFrom) {
    let round = cursor(cluster).round;
    report(cluster, lost(round, from));
}

fn history(cluster: &Cluster) -> SinkHistory {
    query::sink_history(&cluster.rows, &org("acme"), &sink_id("S1")).expect("rows are read")
}

fn commit(cluster: &Cluster, to: u64, ahead: &[(u64, u64)], checkpoint: Option<&str>) -> Command {
    let checkpoint = checkpoint.map(str::to_owned);
    let advance = CursorAdvance { checkpoint, ..make::advance("acme", "S1", to, ahead) };
    make::commit(cluster.fence(), vec![advance])
}

fn verify(sink: &str, repair: bool) -> Command {
    Command::StartJob(StartJob::VerifySink { org_id: org("acme"), sink_id: sink_id(sink), repair })
}

fn finish_job(cluster: &Cluster, index: u64, comparison: Comparison) -> Command {
    let state = JobState::Done;
    let comparison = Some(comparison);
    let progress = JobProgress { state, comparison, ..JobProgress::default() };
    let fence = cluster.fence();
    let org_id = Some(org("acme"));
    Command::ReportJob(ReportJob { fence, org_id, index, progress })
}

#[test]
fn a_loss_rewinds_the_cursor_in_a_new_round_and_is_recorded() {
    let mut cluster = journalled();
    cluster.done(commit(&cluster, 6, &[(8, 8)], Some("all")));
    let round = Some(cluster.next_index());
    lose(&mut cluster, RepairFrom::After(2));
    let rewound = cursor(&cluster);
    assert_eq!((rewound.acknowledged, rewound.ahead.len(), rewound.round), (2, 0, round));
    assert_eq!((rewound.checkpoint.as_deref(), rewound.missed), (Some("left"), None));
    let reason = "rows are gone".to_owned();
    let repair = Repair { at: cluster.now, reason, after: 2, through: 6, by_snapshot: false };
    assert_eq!(history(&cluster).repairs, Some(vec![repair]));
    let entry = query::audit_entries(&cluster.rows, Some(&org("acme")), None, 1).unwrap().remove(0);
    assert_eq!(entry.action, AuditAction::RepairSink);
    assert_eq!(entry.target, "sink/acme/S1: rows are gone");

    let before = cluster.rows.clone();
    cluster.done(commit(&cluster, 9, &[], Some("all")));
    report(&mut cluster, lost(None, RepairFrom::Origin));
    assert_eq!(cluster.rows, before, "the previous round's progress and losses are ignored");
    assert_eq!(cluster.rejected(make::trim(cluster.fence(), "acme", 6)), code::JOURNAL_IN_USE);
}

#[test]
fn a_repair_never_skips_events_and_never_precedes_the_sinks_origin() {
    let mut cluster = journalled();
    cluster.done(make::delete_sink("acme", "S1"));
    cluster.done(make::create_sink("acme", "S1"));
    let position_after = |cluster: &mut Cluster, from| {
        lose(cluster, from);
        cursor(cluster).acknowledged
    };
    assert_eq!(position_after(&mut cluster, RepairFrom::Origin), 9);
    assert_eq!(position_after(&mut cluster, RepairFrom::After(1)), 9);
    cluster.done(make::seek(SeekTarget::Sequence(4)));
    assert_eq!(position_after(&mut cluster, RepairFrom::After(8)), 3);
    cluster.done(make::seek(SeekTarget::Start(SinkStart::Now)));
    assert_eq!(position_after(&mut cluster, RepairFrom::Origin), 3, "the lowest start counts");
    assert!(!cursor(&cluster).is_catching_up());

    assert_eq!(position_after(&mut cluster, RepairFrom::Snapshot), 0);
    assert_eq!((cursor(&cluster).by_content_through, cursor(&cluster).origin), (Some(9), Some(0)));
}

#[test]
fn a_repair_catches_up_by_content_if_the_journal_was_trimmed() {
    for (from, is_trimmed) in [(2, true), (6, false)] {
        let mut cluster = journalled();
        advance(&mut cluster, 9, None);
        cluster.done(make::trim(cluster.fence(), "acme", 6));
        lose(&mut cluster, RepairFrom::After(from));
        let found = cursor(&cluster);
        assert_eq!((found.acknowledged, found.is_catching_up()), (from, is_trimmed));
        assert_eq!(found.missed, is_trimmed.then_some((3, 6)));
        assert_eq!(history(&cluster).repairs.unwrap()[0].by_snapshot, is_trimmed);
    }
}

#[test]
fn a_checkpoint_is_stored_with_valid_progress_and_survives_a_seek() {
    let mut cluster = journalled();
    let too_long = "x".repeat(CHECKPOINT_BYTES_MAX + 1);
    for (to, checkpoint, stored) in [
        (2, Some("first"), "first"),
        (3, None, "first"),
        (4, Some(too_long.as_str()), "first"),
        (4, Some("second"), "second"),
        (1, Some("backward"), "second"),
    ] {
        cluster.done(commit(&cluster, to, &[], checkpoint));
        assert_eq!(cursor(&cluster).checkpoint.as_deref(), Some(stored));
    }
    cluster.done(make::seek(SeekTarget::Sequence(1)));
    assert_eq!(cursor(&cluster).checkpoint.as_deref(), Some("second"));
}

#[test]
fn repairs_and_warnings_are_bounded_and_warnings_are_replaced() {
    let mut cluster = journalled();
    for at in 0..=REPAIRS_KEPT as u64 {
        cluster.now = 2_000_000 + at;
        lose(&mut cluster, RepairFrom::Origin);
    }
    let repairs = history(&cluster).repairs.unwrap();
    assert_eq!((repairs.len(), repairs[0].at), (REPAIRS_KEPT, 2_000_001));

    report(&mut cluster, SinkUpdate::Warnings(vec!["é".repeat(10_000); 100]));
    let warnings = history(&cluster).warnings.unwrap();
    assert!(warnings.len() < 100 && warnings[0].len() < 10_000);
    report(&mut cluster, SinkUpdate::Warnings(Vec::new()));
    assert_eq!(history(&cluster), SinkHistory { repairs: Some(repairs), ..SinkHistory::default() });
}

#[test]
fn each_sink_has_at_most_one_running_verification() {
    let mut cluster = journalled();
    cluster.done(make::create_sink("acme", "S2"));
    assert_eq!(cluster.rejected(verify("S3", false)), code::NOT_FOUND);
    let index = cluster.done(verify("S1", false)).index;
    assert_eq!(cluster.rejected(verify("S1", true)), code::ALREADY_EXISTS);
    cluster.done(verify("S2", false));
    cluster.done(Command::StartJob(StartJob::Verify(Some(org("acme")))));

    let total = |cluster: &Cluster| {
        query::job(&cluster.rows, Some(&org("acme")), index).unwrap().unwrap().total
    };
    assert_eq!(total(&cluster), 3);
    let comparison = Comparison { equal: 2, different: 4, skipped: 1, ..Comparison::default() };
    cluster.done(finish_job(&cluster, index, comparison));
    assert_eq!(total(&cluster), 7, "documents that only the destination has count too");
    cluster.done(verify("S1", true));
}

#[test]
fn nothing_about_images_or_repairs_is_written_before_version_8() {
    let mut cluster = journalled_in(Cluster::with_acme_at(REPAIR_FROM - 1));
    cluster.done(make::seek(SeekTarget::Sequence(1)));
    assert_eq!(cursor(&cluster).origin, None);

    let payload = Some(Payload::State);
    let redaction = || Some(Redaction::default());
    let created = |id| make::new_sink("acme", id);
    let updated = || make::sink_change("acme", "S1");
    let reported = |update| make::report(cluster.fence(), sink(&cluster).revision, update);
    let event = NewEvent { images: Some(Images::default()), ..make::change("late", &[]) };
    let commands = [
        reported(SinkUpdate::LacksImages(1)),
        reported(SinkUpdate::Warnings(Vec::new())),
        reported(lost(None, RepairFrom::Origin)),
        commit(&cluster, 1, &[], Some("first")),
        make::append(cluster.fence(), "acme", vec![make::batch("alpha", "a", vec![event])]),
        verify("S1", false),
        finish_job(&cluster, 1, Comparison::default()),
        Command::CreateSink(CreateSink { payload, ..created("S2") }),
        Command::CreateSink(CreateSink { redaction: redaction(), ..created("S3") }),
        Command::UpdateSink(UpdateSink { payload, ..updated() }),
        Command::UpdateSink(UpdateSink { redaction: redaction(), ..updated() }),
    ];
    for command in &commands {
        assert_eq!(command.minimum_version(), 8, "{command:?}");
        assert_eq!(cluster.rejected(command.clone()), code::VERSION_NOT_ENABLED);
    }
    cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version: 8 }));
    for command in commands {
        cluster.done(command);
    }
}
