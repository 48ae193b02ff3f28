//! Seeks, halts, reports, and the state needed for catching up by content.

use peat_gateway_state::command::*;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::*;
use peat_gateway_state::version_gates::{DELIVERY_FROM, FIRST_VERSION};

use crate::dead_letters::{cursor, journalled, journalled_in};
use crate::support::Cluster;
use crate::support::make::{self, org, sink_id};

pub(crate) fn sink(cluster: &Cluster) -> Sink {
    query::sink(&cluster.rows, &org("acme"), &sink_id("S1"))
        .expect("rows in memory are read")
        .expect("the sink")
}

pub(crate) fn report(cluster: &mut Cluster, update: SinkUpdate) {
    cluster.done(make::report(cluster.fence(), sink(cluster).revision, update));
}

pub(crate) fn advance(cluster: &mut Cluster, to: u64, round: Option<u64>) {
    let advance = CursorAdvance { round, ..make::advance("acme", "S1", to, &[]) };
    cluster.done(make::commit(cluster.fence(), vec![advance]));
}

fn changed_after(cluster: &Cluster, after: u64, limit: usize) -> Vec<String> {
    let found = query::documents_changed_after(&cluster.rows, &org("acme"), after, limit);
    found
        .expect("rows in memory are read")
        .iter()
        .map(|(sequence, (_, key))| format!("{sequence}:{key}"))
        .collect()
}

#[test]
fn progress_from_before_a_seek_does_not_undo_the_seek() {
    let mut cluster = journalled();
    advance(&mut cluster, 8, None);
    let round = cluster.done(make::seek(SeekTarget::Sequence(3))).index;
    advance(&mut cluster, 9, None);
    assert_eq!(cursor(&cluster).acknowledged, 2);
    advance(&mut cluster, 4, Some(round));
    assert_eq!(cursor(&cluster).acknowledged, 4);
    cluster.done(make::trim(cluster.fence(), "acme", 3));
    for outside in [0, 3, 11, u64::MAX] {
        assert_eq!(
            cluster.rejected(make::seek(SeekTarget::Sequence(outside))),
            code::INVALID_POSITION
        );
    }
}

#[test]
fn sink_catching_up_by_content_retains_only_the_journal_after_its_documents() {
    let mut cluster = journalled();
    cluster.done(make::seek(SeekTarget::Start(SinkStart::Snapshot)));
    assert!(cursor(&cluster).is_catching_up());
    cluster.done(make::trim(cluster.fence(), "acme", 9));
    let batch = make::batch("alpha", "a", vec![make::change("late", &[])]);
    cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
    assert_eq!(cluster.rejected(make::trim(cluster.fence(), "acme", 10)), code::JOURNAL_IN_USE);
    assert_eq!(changed_after(&cluster, 0, 2), ["8:b", "9:c"]);
    assert_eq!(changed_after(&cluster, 9, 2), ["10:a"]);
    report(&mut cluster, SinkUpdate::CatchesUp(10));
    cluster.done(make::trim(cluster.fence(), "acme", 10));
}

#[test]
fn a_sink_that_was_paused_before_the_upgrade_gets_all_documents() {
    let mut cluster = journalled_in(Cluster::with_acme_at(FIRST_VERSION));
    advance(&mut cluster, 5, None);
    cluster.done(make::enable_sink("acme", "S1", false));
    cluster.done(make::trim(cluster.fence(), "acme", 9));
    cluster.done(Command::RaiseVersion(RaiseVersion {
        fence: cluster.fence(),
        version: DELIVERY_FROM,
    }));
    cluster.done(make::enable_sink("acme", "S1", true));
    assert!(cursor(&cluster).is_catching_up());
    assert_eq!(changed_after(&cluster, cursor(&cluster).acknowledged, 9), ["1:a", "2:b", "3:c"]);
}

#[test]
fn sink_suspended_at_its_dead_letter_limit_resumes_after_a_discard() {
    let mut cluster = journalled();
    let dead_lettered = vec![make::refused(1, 1, "no")];
    cluster.done(make::settle(
        cluster.fence(),
        DeadLetterReport { dead_lettered, ..DeadLetterReport::default() },
    ));
    let halt = make::report(
        cluster.fence(),
        sink(&cluster).revision,
        SinkUpdate::Halted(HaltCause::LettersFull),
    );
    cluster.done(halt.clone());
    assert!(!sink(&cluster).enabled);
    cluster.done(make::discard(DeadLetterSelector::default(), "over"));
    assert_eq!(cluster.rejected(halt), code::PRECONDITION_FAILED, "the report's revision is stale");
    assert_eq!((sink(&cluster).enabled, sink(&cluster).halt), (true, None));
}

#[test]
fn only_the_last_attempts_are_kept() {
    let mut cluster = journalled();
    for sequences in [0..70, 70..140] {
        report(
            &mut cluster,
            SinkUpdate::Tried {
                attempts: sequences.map(make::attempt).collect(),
                last_failure: None,
            },
        );
    }
    let kept = query::sink_history(&cluster.rows, &org("acme"), &sink_id("S1")).unwrap().attempts;
    assert_eq!(kept, (40..140).map(make::attempt).collect::<Vec<_>>());
}
