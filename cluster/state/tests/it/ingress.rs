//! Commands over NATS take effect once, however late or often an attempt arrives.

use peat_gateway_state::command::{
    ChangeIngress, Idempotency, IngressChange, IngressUpdate, ReportIngress,
};
use peat_gateway_state::record::{
    INGRESS_DEAD_LETTERS_MAX, INGRESS_PRINCIPAL, IngressFailure, IngressMessage, StreamPosition,
};
use peat_gateway_state::{Command, Envelope, Outcome, query};

use crate::support::Cluster;
use crate::support::make::{self, org};

fn report(cluster: &mut Cluster, update: IngressUpdate) -> u64 {
    let report = ReportIngress { fence: cluster.fence(), org_id: Some(org("acme")), update };
    cluster.done(Command::ReportIngress(report)).index
}

fn accept(sequence: u64, stored_at_ns: u64, rejected: Option<IngressFailure>) -> IngressUpdate {
    let position = StreamPosition { sequence, stored_at_ns };
    let message = IngressMessage { position, ..IngressMessage::default() };
    IngressUpdate::Accept { message, rejected }
}

fn failure() -> IngressFailure {
    IngressFailure { code: "internal".into(), detail: String::new() }
}

/// Attempts a command that could succeed any number of times, and returns whether it took effect.
fn attempt(cluster: &mut Cluster, id: u64) -> bool {
    let idempotency = Idempotency { key: format!("acme/{id}"), request_digest: make::hash("") };
    let command = make::update_formation("acme", "alpha", None);
    let envelope = Envelope::new(make::actor(INGRESS_PRINCIPAL), command);
    let applied = cluster.send_envelope(&envelope.with_idempotency(Some(idempotency)));
    !matches!(applied.outcome, Outcome::Rejected(_))
}

#[test]
fn only_a_queued_command_takes_effect() {
    let mut cluster = Cluster::with_acme();
    let fail = |id| IngressUpdate::Fail { id, attempt: 1, failure: failure(), is_final: true };
    let id = report(&mut cluster, accept(1, 1, None));
    assert!(attempt(&mut cluster, id));
    assert!(!attempt(&mut cluster, id));
    // The leader timed out, and doesn't know that the command succeeded.
    report(&mut cluster, fail(id));
    assert!(query::ingress_dead_letters(&cluster.rows, &org("acme"), None, 9).unwrap().is_empty());
    report(&mut cluster, IngressUpdate::Finish { id });
    assert!(!attempt(&mut cluster, id));

    let id = report(&mut cluster, accept(2, 2, None));
    report(&mut cluster, fail(id));
    assert!(!attempt(&mut cluster, id));
    let change = IngressChange::Replay(Some(id));
    cluster.done(Command::ChangeIngress(ChangeIngress { org_id: org("acme"), change }));
    // The result of the failure is published after the replay.
    report(&mut cluster, IngressUpdate::Finish { id });
    assert!(attempt(&mut cluster, id));
}

#[test]
fn redeliveries_are_dropped_but_new_streams_and_earlier_clocks_are_not() {
    let mut cluster = Cluster::with_acme();
    for (sequence, time, is_new) in [
        (5, 100, true),
        (5, 100, false),
        (6, 90, true),
        (5, 100, false),
        (1, 200, true),
        (1, 200, false),
        (2, 201, true),
    ] {
        let id = report(&mut cluster, accept(sequence, time, None));
        assert_eq!(attempt(&mut cluster, id), is_new, "message {sequence} at {time}");
    }
}

#[test]
fn the_oldest_dead_letter_is_evicted_and_counted() {
    let mut cluster = Cluster::with_acme();
    let ids: Vec<u64> = (1..=INGRESS_DEAD_LETTERS_MAX as u64 + 1)
        .map(|sequence| report(&mut cluster, accept(sequence, 1, Some(failure()))))
        .collect();
    let kept = query::ingress_dead_letters(&cluster.rows, &org("acme"), None, usize::MAX).unwrap();
    assert_eq!(kept.iter().map(|one| one.id).collect::<Vec<_>>(), ids[1..]);
    assert_eq!(query::ingress_cursor(&cluster.rows, &org("acme")).unwrap().evicted, 1);
}
