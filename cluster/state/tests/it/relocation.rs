//! A move carries all of one organization and nothing of another, and at most one cluster ever runs it.

use peat_gateway_state::apply::restore::Facts;
use peat_gateway_state::apply::{Overlay, transit};
use peat_gateway_state::command::{ConfirmStop, MoveOrganization, MoveStep};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{self, AuditVerdict};
use peat_gateway_state::record::{Relocation, RelocationPhase};
use peat_gateway_state::space::{ReadError, Space};
use peat_gateway_state::{Command, Outcome, keys};
use proptest::prelude::*;

use crate::invariants::steps::{Step, steps};
use crate::support::make::{self, org};
use crate::support::{Cluster, Rows, enroll};

fn step(step: MoveStep) -> Command {
    Command::MoveOrganization(MoveOrganization::new(org("acme"), step))
}

pub(crate) fn hand_over(receipt: &str) -> Command {
    step(MoveStep::HandOver { receipt: receipt.to_owned(), replaces: false })
}

pub(crate) fn relocation(cluster: &Cluster) -> Option<Relocation> {
    query::relocation(&cluster.rows, &org("acme")).expect("rows are read")
}

pub(crate) fn stop(cluster: &mut Cluster) -> Relocation {
    cluster.done(step(MoveStep::Begin));
    let index = relocation(cluster).expect("the move has begun").index;
    cluster.done(Command::ConfirmStop(ConfirmStop::new(cluster.fence(), org("acme"), index)));
    relocation(cluster).expect("the move has begun")
}

fn carried(source: &Cluster) -> Result<Rows, ReadError> {
    let mut rows = Rows::default();
    transit::each_row::<ReadError>(&source.rows, &org("acme"), &mut |space, key, value| {
        rows.insert((space, key.to_vec()), value.to_vec());
        Ok(())
    })?;
    Ok(rows)
}

/// Returns a new cluster that has been restored from the carried rows.
pub(crate) fn arrive(source: &Cluster, cluster_id: [u8; 16]) -> Cluster {
    let mut target =
        Cluster { rows: carried(source).expect("the organization has stopped"), ..source.clone() };
    target.hash = target.rows.hash();
    let announced =
        target.rows.iter().find_map(|((space, key), value)| transit::announced(*space, key, value));
    let facts = Facts {
        cluster_id,
        from_cluster: make::settings().cluster_id,
        from_index: source.next_index() - 1,
        from_state_hash: make::hash("state"),
        source: "snapshot acme.snapshot".into(),
        actor: make::actor("operator"),
        time_ms: source.now,
        term: source.term,
        backup: None,
    };
    let mut overlay = Overlay::new(&target.rows);
    transit::arrive(&mut overlay, announced.expect("a move"), &facts, source.next_index())
        .expect("rows are read");
    let changes = overlay.finish(&mut target.hash);
    target.rows.write(changes);
    target
}

/// Returns the rows whose keys start with an organization's ID.
pub(crate) fn owned(rows: &Rows, id: &str) -> Rows {
    let (start, end) = keys::organization_range(&org(id));
    let mut owned = rows.clone();
    owned.retain(|(_, key), _| (&start..&end).contains(&key));
    owned
}

fn apply_all(cluster: &mut Cluster, steps: &[Step]) {
    for step in steps {
        let envelope = step.envelope(cluster);
        if let Outcome::EpochClaimed(epoch) = cluster.send_envelope(&envelope).outcome {
            cluster.epoch = Some(epoch);
        }
    }
}

fn append(cluster: &Cluster, change: &str) -> Command {
    make::append(
        cluster.fence(),
        "acme",
        vec![make::batch("alpha", change, vec![make::change(change, &[])])],
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_move_carries_everything_that_the_source_ever_acknowledges(before in steps(), after in steps()) {
        let mut source = Cluster::with_acme();
        apply_all(&mut source, &before);
        source.send(make::create_organization("acme"));
        let receipt = stop(&mut source).receipt([9; 16]);
        let target = arrive(&source, [9; 16]);
        prop_assert_eq!(owned(&target.rows, "acme"), owned(&source.rows, "acme"));
        prop_assert_eq!(owned(&target.rows, "acmf"), Rows::default());
        prop_assert_eq!(query::organizations(&target.rows, None, usize::MAX).unwrap().len(), 1);
        prop_assert_eq!(target.rows.of(Space::MeshId).len(), target.rows.of(Space::Formation).len());

        // The leader may still tidy up, which adds nothing that the target lacks.
        apply_all(&mut source, &after);
        // After a revocation, the source hands over only to a target that has a newer snapshot.
        let is_outdated = matches!(source.clone().send(hand_over(&receipt)).outcome, Outcome::Rejected(_));
        let target = if is_outdated { arrive(&source, [9; 16]) } else { target };
        let settled = [
            Space::Organization, Space::Formation, Space::Audit, Space::AuditHead, Space::Revocation, Space::SinkCredentials,
            Space::EventIndex, Space::ChangeIndex, Space::Certificate, Space::EnrollmentToken,
        ];
        let kept = owned(&source.rows, "acme");
        let moved = owned(&target.rows, "acme");
        for space in settled {
            let moved = moved.of(space);
            prop_assert!(kept.of(space).iter().all(|row| moved.contains(row)), "{:?}", space);
        }
        // A worker's last report may still halt its sink, as the target's worker then will.
        let sinks = |rows: &Rows| query::sinks(rows, &org("acme"), None, usize::MAX).unwrap();
        prop_assert!(sinks(&kept).iter().all(|sink| sink.halt.is_some() || sinks(&moved).contains(sink)));
        let last = |cluster: &Cluster| query::counters(&cluster.rows, &org("acme")).unwrap().journal_last;
        prop_assert_eq!(last(&source), last(&target));
    }

    /// Two targets per snapshot, and any step on any cluster with any receipt or code that has been shown.
    #[test]
    fn at_most_one_cluster_runs_the_organization(choices in proptest::collection::vec((0..7_u8, 0..8_usize, 0..8_usize), 1..60)) {
        let mut clusters = vec![Cluster::with_acme()];
        let mut receipts = vec![String::new()];
        let mut codes = vec![String::new()];
        for (action, place, pick) in choices {
            let place = place % clusters.len();
            match action {
                0 if place == 0 => drop(stop(&mut clusters[0])),
                1 | 2 if carried(&clusters[0]).is_ok() => {
                    let id = [10 + clusters.len() as u8; 16];
                    clusters.push(arrive(&clusters[0], id));
                    receipts.push(relocation(&clusters[0]).unwrap().receipt(id));
                }
                3 => drop(clusters[place].send(step(MoveStep::Cancel))),
                4 => drop(clusters[0].send(hand_over(&receipts[pick % receipts.len()]))),
                _ => drop(clusters[place].send(step(MoveStep::Accept(codes[pick % codes.len()].clone())))),
            }
            if let Some(one) = relocation(&clusters[0]) && let RelocationPhase::HandedOver(target) = one.phase {
                codes = vec![one.release_code(target)];
            }
            let running = clusters.iter().filter(|one| !query::active_formations(&one.rows).unwrap().is_empty());
            prop_assert!(running.count() <= 1);
        }
    }
}

#[test]
fn the_target_continues_the_sequences_and_the_audit_chain() {
    let mut source = Cluster::with_acme();
    source.done(append(&source, "first"));
    assert_eq!(source.rejected(hand_over("early")), code::MOVE_CONFLICT);
    let stopped = stop(&mut source);
    assert_eq!(source.rejected(append(&source, "late")), code::ORGANIZATION_MOVING);
    assert_eq!(source.rejected(make::create_sink("acme", "S2")), code::ORGANIZATION_MOVING);
    let mut target = arrive(&source, [9; 16]);
    assert_eq!(target.rejected(append(&target, "early")), code::ORGANIZATION_MOVING);
    assert_eq!(target.rejected(step(MoveStep::Accept("guess".into()))), code::INVALID_MOVE_CODE);

    for _repeat in 0..2 {
        source.done(hand_over(&stopped.receipt([9; 16])));
        target.done(step(MoveStep::Accept(stopped.release_code([9; 16]))));
    }
    assert_eq!(source.rejected(step(MoveStep::Cancel)), code::MOVE_CONFLICT);
    assert_eq!(source.rejected(hand_over(&stopped.receipt([8; 16]))), code::MOVE_CONFLICT);
    let appended = target.done(append(&target, "second")).outcome;
    assert!(matches!(appended, Outcome::Appended { first: 2, last: 2, .. }), "{appended:?}");
    let verdict = query::verify_audit(&target.rows, Some(&org("acme"))).unwrap();
    assert!(matches!(verdict, AuditVerdict::Intact(_)), "{verdict:?}");
    let entries = owned(&target.rows, "acme");
    assert!(
        owned(&source.rows, "acme")
            .of(Space::Audit)
            .iter()
            .all(|row| entries.of(Space::Audit).contains(row))
    );
    assert_eq!(
        query::known_as(&target.rows, &org("acme"), [9; 16]).unwrap(),
        make::settings().cluster_id
    );
}

#[test]
fn the_snapshot_of_a_canceled_move_is_useless() {
    let mut source = Cluster::with_acme();
    let canceled = stop(&mut source);
    source.done(step(MoveStep::Cancel));
    assert!(carried(&source).is_err());
    source.done(append(&source, "later"));
    stop(&mut source);
    assert_eq!(source.rejected(hand_over(&canceled.receipt([9; 16]))), code::INVALID_MOVE_CODE);
}

#[test]
fn a_lost_target_can_be_replaced_until_the_old_copy_is_pruned() {
    let mut source = Cluster::with_acme();
    let stopped = stop(&mut source);
    assert_eq!(source.rejected(make::delete_formation("acme", "alpha")), code::ORGANIZATION_MOVING);
    source.done(hand_over(&stopped.receipt([9; 16])));
    source.done(step(MoveStep::HandOver { receipt: stopped.receipt([8; 16]), replaces: true }));
    assert_eq!(relocation(&source).unwrap().phase, RelocationPhase::HandedOver([8; 16]));
    assert!(carried(&source).is_ok());
    source.done(make::delete_formation("acme", "alpha"));
    assert!(carried(&source).is_err());
    source.done(make::delete_organization("acme"));
    source.done(make::create_organization("acme"));
    assert_eq!(relocation(&source), None);
}

#[test]
fn a_revocation_during_a_move_reaches_the_target() {
    let mut source = Cluster::with_acme();
    source.done(enroll::create_token("acme", "alpha", "T1", None));
    let early = stop(&mut source).receipt([9; 16]);
    source.done(enroll::revoke_token("acme", "T1"));
    assert_eq!(source.rejected(hand_over(&early)), code::MOVE_CONFLICT);

    let target = arrive(&source, [9; 16]);
    source.done(hand_over(&relocation(&target).unwrap().receipt([9; 16])));
    let token = query::token(&target.rows, &org("acme"), &enroll::token_id("T1")).unwrap();
    assert!(token.unwrap().revoked);
    assert_eq!(relocation(&source).unwrap().revoked_at, None);

    // Afterward, only an operator can repeat it there.
    source.done(enroll::delete_token("acme", "T1"));
    assert!(relocation(&source).unwrap().revoked_at.is_some());
}

#[test]
fn version_9_still_rejects_a_revocation_during_a_move() {
    let mut source = Cluster::with_acme_at(9);
    source.done(enroll::create_token("acme", "alpha", "T1", None));
    stop(&mut source);
    assert_eq!(source.rejected(enroll::revoke_token("acme", "T1")), code::ORGANIZATION_MOVING);
}
