//! Restore: a new cluster with the same data, which never reuses an index or sequence of the old one.

use peat_gateway_state::apply::Overlay;
use peat_gateway_state::apply::restore::{Backup, Facts, RAISE, Restoration, each_row, raise};
use peat_gateway_state::command::{
    ChangeRecovery, ChangeTrust, ClaimEpoch, Fence, Idempotency, RotationStart, TrustChange,
    UpdateSettings,
};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::query::{
    self, AuditVerdict, cursor_lag, expected_log, is_held, lacks_record, predecessors,
    recovery_records, restore_state,
};
use peat_gateway_state::record::{RecoveryFact, RecoveryRecord, *};
use peat_gateway_state::space::{ReadError, Space};
use peat_gateway_state::{Applied, Command, EntryPosition, Envelope, Outcome, apply, codec, keys};

use crate::support::make::{self, app, doc, hash, org, sink_id};
use crate::support::{Cluster, Rows, Without, enroll};

const NEW_CLUSTER: [u8; 16] = [9; 16];

fn facts(from_index: u64) -> Facts {
    Facts {
        cluster_id: NEW_CLUSTER,
        from_cluster: [1; 16],
        from_index,
        from_state_hash: hash("state"),
        source: "snapshot acme.snapshot".into(),
        actor: make::actor("operator"),
        time_ms: 5,
        term: 4,
        backup: Some(Backup::default()),
    }
}

/// A restored state that is ready to apply new entries.
struct Restored {
    rows: Rows,
    hash: StateHash,
    index: u64,
    steps: usize,
}

fn restore(rows: &Rows, facts: Facts) -> Restored {
    let mut restored = Rows::default();
    let mut restoration = Restoration::new(facts);
    each_row::<ReadError>(rows, &mut |space, key, value| {
        restored
            .insert((space, key.to_vec()), restoration.convert(space, key, value)?.into_owned());
        Ok(())
    })
    .expect("rows are read");
    assert_eq!(restored.len(), rows.len());
    let mut hash = restored.hash();
    let index = restoration.index();
    let mut steps = 0;
    loop {
        steps += 1;
        let mut overlay = Overlay::new(&restored);
        let more = restoration.step(&mut overlay).expect("rows are read");
        let changes = overlay.finish(&mut hash);
        restored.write(changes);
        if !more {
            assert_eq!(hash, restored.hash());
            return Restored { rows: restored, hash, index, steps };
        }
    }
}

impl Restored {
    fn send(&mut self, envelope: &Envelope) -> Applied {
        self.index += 1;
        let position = EntryPosition { index: self.index, term: 5, time_ms: 2_000_000 };
        let mut overlay = Overlay::new(&self.rows);
        let applied =
            apply(&mut overlay, &position, &codec::encode(envelope)).expect("the entry applies");
        let changes = overlay.finish(&mut self.hash);
        self.rows.write(changes);
        applied
    }

    fn done(&mut self, command: Command) -> Applied {
        let applied = self.send(&Envelope::new(make::actor("admin"), command));
        assert!(!matches!(applied.outcome, Outcome::Rejected(_)), "{applied:?}");
        applied
    }

    fn claim(&mut self) -> Fence {
        let claim = ClaimEpoch { term: 5, node: NodeId(8) };
        match self.done(Command::ClaimEpoch(claim)).outcome {
            Outcome::EpochClaimed(epoch) => Fence { term: 5, epoch: Some(epoch) },
            other => panic!("{other:?}"),
        }
    }
}

/// `acme` with three events; `S1` has all of them, `S2` the first.
fn with_events() -> Cluster {
    let mut cluster = Cluster::with_acme();
    cluster.done(make::create_sink("acme", "S2"));
    let events = vec![
        make::batch("alpha", "a", vec![make::change("a1", &[]), make::change("a2", &["a1"])]),
        make::batch("alpha", "b", vec![make::change("b1", &[])]),
    ];
    cluster.done(make::append(cluster.fence(), "acme", events));
    let advances = vec![make::advance("acme", "S1", 3, &[]), make::advance("acme", "S2", 1, &[])];
    cluster.done(make::commit(cluster.fence(), advances));
    cluster
}

#[test]
fn after_a_restore_every_new_number_exceeds_any_that_the_old_cluster_could_have_assigned() {
    let old = with_events();
    let last_index = old.log.len() as u64;
    let mut new = restore(&old.rows, facts(last_index));
    assert_eq!(new.index, last_index + RAISE);

    let fence = new.claim();
    assert!(fence.epoch.unwrap().0 > RAISE + old.epoch.unwrap().0);
    let events = vec![make::batch("alpha", "a", vec![make::change("a3", &["a2"])])];
    let appended = new.done(make::append(fence, "acme", events)).outcome;
    assert_eq!(appended, Outcome::Appended { first: RAISE + 4, last: RAISE + 4, known: 0 });
    let journalled = query::journal_events(&new.rows, &org("acme"), 0, 100, 1 << 20).unwrap();
    let positions: Vec<_> =
        journalled.iter().map(|e| (e.sequence, e.event.document_sequence)).collect();
    // Events that may have been delivered keep their numbers.
    assert_eq!(positions, [(1, 1), (2, 2), (3, 1), (RAISE + 4, RAISE + 3)]);
    let renamed = new.done(make::rename_organization("acme", "New"));
    let Outcome::Organization(organization) = renamed.outcome else { panic!("{renamed:?}") };
    assert!(organization.revision > RAISE);
}

#[test]
fn cursors_resume_at_their_position_and_a_caught_up_cursor_has_no_lag() {
    let old = with_events();
    let mut new = restore(&old.rows, facts(old.log.len() as u64));
    let cursor = |new: &Restored, sink: &str| {
        query::cursor(&new.rows, &org("acme"), &sink_id(sink)).unwrap().unwrap()
    };
    let bounds = query::journal_bounds(&new.rows, &org("acme")).unwrap();
    assert_eq!((bounds.trimmed, bounds.last), (0, RAISE + 3));
    assert_eq!(cursor(&new, "S1").acknowledged, bounds.last);
    assert_eq!(cursor(&new, "S2").acknowledged, 1);
    // The lagging sink receives its missing events and then skips the gap.
    let fence = new.claim();
    for acknowledged in [3, RAISE + 3] {
        new.done(make::commit(fence, vec![make::advance("acme", "S2", acknowledged, &[])]));
        assert_eq!(cursor(&new, "S2").acknowledged, acknowledged);
    }
    new.done(make::trim(fence, "acme", RAISE + 3));
    assert!(new.rows.of(Space::Journal).is_empty());
}

#[test]
fn an_empty_journal_stays_empty_and_a_trimmed_one_stays_trimmed() {
    let mut old = with_events();
    old.done(make::create_organization("quiet"));
    let catch_up = vec![make::advance("acme", "S2", 3, &[])];
    old.done(make::commit(old.fence(), catch_up));
    old.done(make::trim(old.fence(), "acme", 3));
    let new = restore(&old.rows, facts(old.log.len() as u64));
    for (id, last) in [("acme", RAISE + 3), ("quiet", RAISE)] {
        let bounds = query::journal_bounds(&new.rows, &org(id)).unwrap();
        assert_eq!((bounds.trimmed, bounds.last, bounds.bytes), (last, last, 0), "{id}");
    }
}

#[test]
fn new_cluster_records_its_origin_and_keeps_the_seal_domain() {
    let old = with_events();
    let before = query::settings(&old.rows).unwrap().unwrap();
    let new = restore(&old.rows, facts(12));
    let after = query::settings(&new.rows).unwrap().unwrap();
    assert_eq!(after, ClusterSettings { cluster_id: NEW_CLUSTER, ..before });
    let origin = query::origin(&new.rows).unwrap().unwrap();
    assert_eq!((origin.cluster_id, origin.index, origin.generation), ([1; 16], 12, 1));
    assert_eq!(query::origin(&old.rows).unwrap(), None);

    let entry = &query::audit_entries(&new.rows, None, None, 1).unwrap()[0];
    assert_eq!((entry.action, entry.index), (AuditAction::RestoreCluster, RAISE + 12));
    assert_eq!(entry.actor.principal, "operator");
    assert!(entry.target.contains(&"01".repeat(16)), "{}", entry.target);
    assert!(entry.target.ends_with("at index 12 by snapshot acme.snapshot"), "{}", entry.target);
    let verdict = query::verify_audit(&new.rows, None).unwrap();
    assert!(matches!(verdict, AuditVerdict::Intact(head) if head.number == entry.number));
    // Audit log timestamps never decrease, regardless of the restoring machine's clock.
    assert_eq!(entry.time, query::clock(&old.rows).unwrap().now);

    let again = restore(&new.rows, Facts { from_cluster: NEW_CLUSTER, ..facts(new.index) });
    assert_eq!(query::origin(&again.rows).unwrap().unwrap().generation, 2);
    assert_eq!(again.index, 2 * RAISE + 12);
}

#[test]
fn other_rows_are_unchanged_and_restore_is_deterministic() {
    let old = with_events();
    let new = restore(&old.rows, facts(12));
    let changed = [
        Space::Cluster,
        Space::OrganizationCounters,
        Space::Cursor,
        Space::Document,
        Space::Audit,
        Space::AuditHead,
    ];
    assert_eq!(new.rows.without(&changed), old.rows.without(&changed));
    assert!(!new.rows.of(Space::MeshSlot).is_empty(), "formations keep their slots");
    let again = restore(&old.rows, facts(12));
    assert_eq!((&again.rows, &again.hash), (&new.rows, &new.hash));
    let document = query::document(&new.rows, &org("acme"), &app("alpha"), &doc("a"));
    let document = document.unwrap().unwrap();
    assert_eq!((document.document_sequence, document.changes), (RAISE + 2, 2));
}

#[test]
fn retry_of_a_request_in_the_backup_gets_its_original_result() {
    let mut old = Cluster::with_acme();
    let idempotency = Some(Idempotency { key: "k1".into(), request_digest: hash("body") });
    let envelope = Envelope::new(make::actor("admin"), make::create_organization("beta"))
        .with_idempotency(idempotency);
    let first = old.send_envelope(&envelope);
    let mut new = restore(&old.rows, facts(old.log.len() as u64));
    // Within the idempotency retention period.
    let position = EntryPosition { index: new.index + 1, term: 5, time_ms: old.now + 1 };
    let mut overlay = Overlay::new(&new.rows);
    let retried = apply(&mut overlay, &position, &codec::encode(&envelope)).unwrap();
    assert_eq!((&retried.outcome, retried.index), (&first.outcome, first.index));
    new.claim();
}

#[test]
fn many_cursors_are_raised_in_steps() {
    let mut rows = Cluster::with_acme().rows;
    for number in 0..2_500u32 {
        let org = org(&format!("org-{number}"));
        let journal_last = u64::from(number);
        let counters = OrganizationCounters { journal_last, ..OrganizationCounters::default() };
        let key = keys::organization(&org);
        rows.insert((Space::OrganizationCounters, key), codec::encode(&counters));
        let cursor = Cursor { acknowledged: journal_last, ..Cursor::default() };
        rows.insert((Space::Cursor, keys::sink(&org, &sink_id("S"))), codec::encode(&cursor));
    }
    let new = restore(&rows, facts(12));
    assert!(new.steps >= 3, "{} steps", new.steps);
    for number in 0..2_500u32 {
        let org = org(&format!("org-{number}"));
        let cursor = query::cursor(&new.rows, &org, &sink_id("S")).unwrap().unwrap();
        assert_eq!(cursor.acknowledged, RAISE + u64::from(number));
    }
}

#[test]
fn row_that_cannot_be_read_or_raised_fails_the_restore() {
    assert!(raise(Space::Document, b"no record", false).is_err());
    let full = OrganizationCounters { journal_last: u64::MAX, ..OrganizationCounters::default() };
    assert!(raise(Space::OrganizationCounters, &codec::encode(&full), false).is_err());
}

#[test]
fn a_restored_backup_waits_for_its_release_and_its_tokens_admit_nobody() {
    let mut old = Cluster::with_acme();
    let token_id = enroll::token_id("T1");
    old.done(enroll::create_token("acme", "alpha", "T1", Some(1)));
    let is_revoked = |rows: &Rows| {
        query::token(rows, &org("acme"), &token_id).expect("readable").expect("a token").revoked
    };
    assert!(!is_revoked(&old.rows));
    let mut new = restore(&old.rows, facts(old.log.len() as u64));
    assert!(is_revoked(&new.rows));
    let held = |rows: &Rows| query::origin(rows).expect("readable").expect("an origin").is_held;
    assert_eq!(held(&new.rows), Some(true));
    let release = UpdateSettings { releases_restored: Some(true), ..UpdateSettings::default() };
    new.done(Command::ChangeRecovery(ChangeRecovery::FinishReplay(1)));
    assert_eq!(held(&new.rows), Some(true));
    new.done(Command::UpdateSettings(release));
    assert_eq!(held(&new.rows), Some(false));
    // A recovery from a surviving disk isn't held, unlike a restore from a backup.
    let newest = Facts { backup: None, ..facts(old.log.len() as u64) };
    assert_eq!(held(&restore(&old.rows, newest).rows), Some(false));
}

#[test]
fn two_restores_of_one_backup_share_no_sequence_and_the_gap_is_no_lag() {
    let old = with_events();
    let mut last = (0, 0, 0);
    for seconds in [0, 2] {
        let mut new =
            restore(&old.rows, Facts { time_ms: 1_800_000_000_000 + seconds * 1000, ..facts(12) });
        let cursor = query::cursor(&new.rows, &org("acme"), &sink_id("S2")).unwrap().unwrap();
        assert_eq!(cursor_lag(&new.rows, &org("acme"), &cursor).unwrap(), 2);
        // The lost cluster may have had this document and this organization.
        new.done(make::create_organization("later"));
        let fence = new.claim();
        new.done(make::append(
            fence,
            "acme",
            vec![make::batch("alpha", "later", vec![make::change("l1", &[])])],
        ));
        let event =
            query::journal_events(&new.rows, &org("acme"), 3, 1, 1 << 20).unwrap().remove(0);
        let lag = |acknowledged, ahead: &[(u64, u64)]| {
            let cursor = Cursor { acknowledged, ahead: ahead.to_vec(), ..Cursor::default() };
            cursor_lag(&new.rows, &org("acme"), &cursor).unwrap()
        };
        // Three events precede the gap, and one follows it.
        let newest = event.sequence;
        assert_eq!(lag(1, &[]), 3);
        assert_eq!(lag(1, &[(newest, newest)]), 2);
        assert_eq!(lag(1, &[(3, newest - 1)]), 2);
        assert_eq!(lag(3, &[]), 1);
        assert_eq!(lag(newest, &[]), 0);
        let next = (
            event.sequence,
            event.event.document_sequence,
            query::journal_bounds(&new.rows, &org("later")).unwrap().last,
        );
        for (number, earlier) in [(next.0, last.0), (next.1, last.1), (next.2, last.2)] {
            assert!((earlier + 1_000_000..1 << 53).contains(&number), "{next:?} after {last:?}");
        }
        last = next;
    }
}

#[test]
fn every_backup_is_held_until_its_recovery_log_is_replayed_or_waived() {
    let release = || {
        Command::UpdateSettings(UpdateSettings {
            releases_restored: Some(true),
            ..UpdateSettings::default()
        })
    };
    let recovery = |change| Command::ChangeRecovery(change);
    let trust =
        |change| Command::ChangeTrust(ChangeTrust::new((org("acme"), app("alpha")), change));
    let mut start = RotationStart::new(make::sealed(2));
    start.previous_genesis = Some(make::sealed(2));
    let rotate = trust(TrustChange::StartRotation(start.into()));
    let log = recovery(ChangeRecovery::AddDestination("/b".into()));
    let unrelated = make::create_organization("other");
    let remedies = [ChangeRecovery::FinishReplay(1), ChangeRecovery::Override].map(recovery);
    for version in 9..=peat_gateway_state::VERSION {
        let histories = [&unrelated, &rotate, &log].into_iter();
        for before in histories.filter(|before| version > 9 || **before != log) {
            let mut old = Cluster::with_acme_at(version);
            old.done(before.clone());
            let backup = Some(Backup { is_released: true, ..Backup::default() });
            let asked = restore(&old.rows, Facts { backup, ..facts(12) });
            assert!(is_held(&asked.rows).unwrap(), "version {version}");
            // A release of an older cluster begins with its upgrade.
            for remedy in remedies.iter().filter(|_| version > 9) {
                let mut new = restore(&old.rows, facts(12));
                let outcome = new.send(&Envelope::new(make::actor("admin"), release())).outcome;
                assert!(
                    matches!(&outcome, Outcome::Rejected(why) if why.code == "release_blocked"),
                    "{outcome:?}"
                );
                let survivor = restore(&new.rows, Facts { backup: None, ..facts(new.index) });
                assert!(is_held(&survivor.rows).unwrap(), "a surviving disk");
                new.done(remedy.clone());
                new.done(release());
                assert!(!is_held(&new.rows).unwrap());
            }
        }
    }
}

#[test]
fn recovery_awaits_the_log_and_records_its_predecessors_only_since_version_11() {
    for version in [10, 11] {
        let mut old = Cluster::with_acme_at(version);
        old.done(Command::ChangeRecovery(ChangeRecovery::AddDestination("/b".into())));
        let first = restore(&old.rows, Facts { backup: None, ..facts(12) });
        assert!(!is_held(&first.rows).unwrap());
        assert_eq!(restore_state(&first.rows).unwrap().awaits_log, version == 11);
        let again = Facts { cluster_id: [8; 16], from_cluster: NEW_CLUSTER, ..facts(first.index) };
        let second = restore(&first.rows, again).rows;
        let expected = expected_log(&second).unwrap().unwrap().cluster_id;
        if version == 11 {
            assert_eq!(predecessors(&second).unwrap(), [[1; 16], NEW_CLUSTER]);
            assert_eq!(expected, [1; 16], "the first recovery never read that log");
        } else {
            assert_eq!(predecessors(&second).unwrap(), [NEW_CLUSTER]);
            assert_eq!(restore_state(&second).unwrap().predecessors, None);
        }
    }
}

#[test]
fn forced_release_is_audited_in_each_organization_since_version_11() {
    for (version, entries) in [(10, 0), (11, 1)] {
        let mut new = restore(&Cluster::with_acme_at(version).rows, facts(12));
        let length =
            |new: &Restored| query::audit_head(&new.rows, Some(&org("acme"))).unwrap().number;
        let before = length(&new);
        new.done(Command::ChangeRecovery(ChangeRecovery::Override));
        assert_eq!(length(&new) - before, entries);
    }
}

/// A rolled-back cluster reuses the log indexes of the history that it has lost.
#[test]
fn rotation_of_a_lost_history_neither_outdates_later_certificates_nor_undoes_a_later_rotation() {
    let rotate = |generation| {
        let mut start = RotationStart::new(make::sealed(generation));
        start.previous_authority = Some(enroll::key(9));
        start.is_emergency = true;
        let change = TrustChange::StartRotation(start.into());
        Command::ChangeTrust(ChangeTrust::new((org("acme"), app("alpha")), change))
    };
    let mut lost = Cluster::with_acme();
    for number in 0..4 {
        lost.done(make::create_sink("acme", &format!("L{number}")));
    }
    lost.done(rotate(2));
    let record: RecoveryRecord = recovery_records(&lost.rows).unwrap().remove(0);
    assert!(matches!(record.fact, RecoveryFact::Rotation(..)));

    let mut image = Cluster::with_acme();
    let replay = ChangeRecovery::Replay(Box::new(record.for_version(11)));
    image.done(Command::ChangeRecovery(replay));
    let applied = query::formation(&image.rows, &org("acme"), &app("alpha")).unwrap().unwrap();
    let replayed = query::rotation(&image.rows, &org("acme"), &app("alpha")).unwrap();
    assert_eq!([replayed.index, replayed.trusted_from], [applied.revision; 2]);
    assert!(!lacks_record(&image.rows, &record).unwrap());
    image.done(rotate(3));
    assert!(!lacks_record(&image.rows, &record).unwrap());
}
