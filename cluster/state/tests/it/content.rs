//! Documents that end: the quota of live documents, the bound on remembered deletions, and erasure.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::erased_document;
use peat_gateway_state::record::{ErasureTerms, *};
use peat_gateway_state::space::Space;
use peat_gateway_state::{Command, query};

use crate::support::Cluster;
use crate::support::make::{self, app, doc, org, sink_id};

fn with_quota(version: u16, documents: u32) -> Cluster {
    let mut cluster = Cluster::with_acme_at(version);
    let quotas =
        QuotaChanges { max_documents_per_formation: Some(documents), ..QuotaChanges::default() };
    cluster.done(make::set_quotas("acme", quotas));
    cluster
}

fn append(cluster: &Cluster, document: &str, events: Vec<NewEvent>) -> Command {
    make::append(cluster.fence(), "acme", vec![make::batch("alpha", document, events)])
}

/// Creates and expires the documents with these numbers.
fn churn(cluster: &mut Cluster, numbers: std::ops::Range<u32>) {
    for first in numbers.step_by(500) {
        let batches = (first..first + 500).map(|number| {
            let events =
                vec![make::snapshot("s", b"x"), make::deletion("d", DeletionReason::Expired)];
            make::batch("alpha", &format!("m:{number}"), events)
        });
        cluster.done(make::append(cluster.fence(), "acme", batches.collect()));
    }
}

/// The numbers of a formation's documents.
#[derive(Debug, PartialEq)]
struct Totals {
    live: u32,
    deleted: u32,
}

fn totals(cluster: &Cluster) -> Totals {
    let rows = &cluster.rows;
    let read = "rows in memory are read";
    let formation =
        query::formation(rows, &org("acme"), &app("alpha")).expect(read).expect("it exists");
    Totals {
        live: query::live_documents(rows, &formation).expect(read),
        deleted: query::document_totals(rows, &org("acme"), &app("alpha")).expect(read).deleted,
    }
}

fn request(document: &str, action: DocumentAction) -> Command {
    Command::ChangeDocument(ChangeDocument::new((org("acme"), app("alpha")), doc(document), action))
}

fn has_secret(cluster: &Cluster) -> bool {
    cluster.rows.values().any(|value| value.windows(6).any(|text| text == b"SECRET"))
}

#[test]
fn deleted_documents_stop_counting_with_the_upgrade_to_version_9() {
    let mut cluster = with_quota(8, 2);
    cluster.done(append(&cluster, "a", vec![make::change("a", &[]), make::tombstone("t")]));
    cluster.done(append(&cluster, "b", vec![make::change("b", &[])]));
    let create = append(&cluster, "c", vec![make::change("c", &[])]);
    assert_eq!(cluster.rejected(create.clone()), code::DOCUMENT_QUOTA_EXCEEDED);

    cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version: 9 }));
    assert_eq!(totals(&cluster), Totals { live: 1, deleted: 1 });
    cluster.done(create);
    let revive = append(&cluster, "a", vec![make::snapshot("again", b"x")]);
    assert_eq!(cluster.rejected(revive.clone()), code::DOCUMENT_QUOTA_EXCEEDED);
    cluster.done(append(&cluster, "b", vec![make::deletion("d", DeletionReason::Expired)]));
    cluster.done(revive);
    // The tombstone was indexed under version 8, and is still a duplicate.
    cluster.done(append(&cluster, "a", vec![make::tombstone("t")]));
    assert_eq!(totals(&cluster), Totals { live: 2, deleted: 1 });
}

#[test]
fn rows_level_off_however_many_documents_have_ended() {
    let mut cluster = with_quota(9, 1);
    let limit = DocumentTotals::deleted_max(1);
    let rows = |cluster: &Cluster| {
        [Space::Document, Space::ChangeIndex, Space::EventIndex, Space::DocumentBase]
            .map(|space| cluster.rows.of(space).len())
    };
    // The sink has received nothing, so it is given more time, though not indefinitely.
    churn(&mut cluster, 0..2 * limit + 1000);
    assert_eq!(totals(&cluster), Totals { live: 0, deleted: 2 * limit });
    cluster.done(make::delete_sink("acme", "S1"));
    churn(&mut cluster, 3 * limit..3 * limit + 5000);
    let level = rows(&cluster);
    churn(&mut cluster, 4 * limit..4 * limit + 2000);
    assert_eq!(totals(&cluster), Totals { live: 0, deleted: limit });
    assert_eq!(rows(&cluster), level);
    let is_known = |key| {
        query::document(&cluster.rows, &org("acme"), &app("alpha"), &doc(key)).unwrap().is_some()
    };
    assert_eq!(["m:0", "m:30000"].map(is_known), [false, true]);
}

#[test]
fn forgetting_a_soft_deletion_removes_the_history_that_it_has_kept() {
    let mut cluster = with_quota(12, 1);
    cluster.done(make::delete_sink("acme", "S1"));
    let mut deletion = Deletion::by_gateway(DeletionReason::SoftDeleted);
    deletion.keeps_history = Some(true);
    let deleted = NewEvent::of_deletion(make::hash("d"), &deletion, None);
    cluster.done(append(&cluster, "a", vec![make::change("a", &[]), deleted]));
    assert_eq!(cluster.rows.of(Space::DocumentChange).len(), 1);

    churn(&mut cluster, 0..DocumentTotals::deleted_max(1) + 500);
    let head = query::document(&cluster.rows, &org("acme"), &app("alpha"), &doc("a")).unwrap();
    assert_eq!(head, None);
    assert!(cluster.rows.of(Space::DocumentChange).is_empty());
}

#[test]
fn erasure_takes_several_steps_in_a_long_journal_and_spares_later_writes() {
    let mut cluster = Cluster::with_acme();
    let filler =
        |name: &str| NewEvent { patches: vec![b' '; 800 << 10], ..make::change(name, &[]) };
    for round in 0..12 {
        cluster.done(append(&cluster, "other", vec![filler(&round.to_string())]));
        cluster.done(append(&cluster, "a", vec![make::change(&format!("SECRET {round}"), &[])]));
    }
    let dead_lettered = vec![make::refused(1, 1, ""), make::refused(2, 1, "400: SECRET 0")];
    cluster.done(make::settle(
        cluster.fence(),
        DeadLetterReport { dead_lettered, ..DeadLetterReport::default() },
    ));
    cluster.done(request("a", DocumentAction::Erase));
    let pending = |cluster: &Cluster| {
        query::document_requests(&cluster.rows, &org("acme"), &app("alpha")).unwrap().pending
    };
    assert_eq!(pending(&cluster).len(), 1);
    let journal = query::journal_events(&cluster.rows, &org("acme"), 0, 100, usize::MAX).unwrap();
    assert!(
        !journal
            .iter()
            .any(|one| one.event.document == doc("a") && one.event.kind != EventKind::Tombstone)
    );
    // The observer made this event before it saw the request.
    cluster.done(append(&cluster, "a", vec![make::snapshot("in flight", b"SECRET")]));
    cluster.done(append(&cluster, "a", vec![make::deletion("e", DeletionReason::Erased)]));
    cluster.done(append(&cluster, "a", vec![make::snapshot("new", b"x")]));
    assert!(pending(&cluster).is_empty() && has_secret(&cluster));

    while !query::erasures(&cluster.rows, &org("acme")).unwrap().is_empty() {
        cluster.done(Command::ContinueErasure(ContinueErasure::new(cluster.fence(), org("acme"))));
    }
    assert!(!has_secret(&cluster));
    let journal = query::journal_events(&cluster.rows, &org("acme"), 0, 100, usize::MAX).unwrap();
    let erased =
        journal.iter().filter(|one| one.event.deletion_reason() == Some(DeletionReason::Erased));
    assert_eq!((journal.len(), erased.count()), (26, 13));
    assert_eq!(journal[25].event.kind, EventKind::Snapshot);
    let letters =
        query::dead_letters(&cluster.rows, &org("acme"), &sink_id("S1"), None, 10).unwrap();
    assert_eq!(letters.iter().map(|letter| letter.sequence).collect::<Vec<_>>(), [1]);
}

#[test]
fn document_of_a_suspended_formation_is_erased_without_the_leader() {
    let mut cluster = Cluster::with_acme();
    cluster.done(append(&cluster, "a", vec![make::change("SECRET", &[])]));
    cluster.done(make::update_formation("acme", "alpha", Some(FormationStatus::Suspended)));
    assert_eq!(cluster.rejected(request("b", DocumentAction::Erase)), code::DOCUMENT_NOT_FOUND);
    cluster.done(request("a", DocumentAction::Erase));
    assert!(!has_secret(&cluster));
    assert_eq!(totals(&cluster), Totals { live: 0, deleted: 1 });
}

#[test]
fn record_of_an_erasure_survives_the_upgrade_the_bound_on_deletions_and_its_owners() {
    let mut cluster = with_quota(9, 1);
    let is_recorded = |cluster: &Cluster, org_id, key| {
        erased_document(&cluster.rows, &org(org_id), &app("alpha"), &doc(key)).unwrap().is_some()
    };
    cluster.done(append(
        &cluster,
        "old",
        vec![make::change("1", &[]), make::deletion("e", DeletionReason::Erased)],
    ));
    cluster.done(Command::RaiseVersion(RaiseVersion { fence: cluster.fence(), version: 10 }));
    cluster.done(make::delete_sink("acme", "S1"));
    churn(&mut cluster, 0..DocumentTotals::deleted_max(1) + 500);
    assert_eq!(
        query::document(&cluster.rows, &org("acme"), &app("alpha"), &doc("old")).unwrap(),
        None
    );

    cluster.done(make::create_organization("other"));
    let mut unknown =
        ChangeDocument::new((org("other"), app("alpha")), doc("typo"), DocumentAction::Erase);
    assert_eq!(
        cluster.rejected(Command::ChangeDocument(unknown.clone())),
        code::FORMATION_NOT_FOUND
    );
    unknown.terms = Some(ErasureTerms { allows_unknown: true, last_version: None });
    cluster.done(Command::ChangeDocument(unknown));
    cluster.done(make::delete_organization("other"));
    assert!(is_recorded(&cluster, "acme", "old") && is_recorded(&cluster, "other", "typo"));

    crate::relocation::stop(&mut cluster);
    let target = crate::relocation::arrive(&cluster, [9; 16]);
    assert!(is_recorded(&target, "acme", "old") && !is_recorded(&target, "other", "typo"));
}

#[test]
fn device_cannot_pass_its_tombstone_off_as_the_gateways() {
    let mut cluster = Cluster::with_acme();
    let forged = NewEvent { actor: DeletionReason::Erased.actor(), ..make::tombstone("t") };
    let events = vec![make::change("SECRET", &[]), forged];
    let batch = DocumentBatch {
        sender: Some(crate::support::enroll::key(1)),
        ..make::batch("alpha", "a", events)
    };
    cluster.done(make::append(cluster.fence(), "acme", vec![batch]));
    let journal = query::journal_events(&cluster.rows, &org("acme"), 0, 100, usize::MAX).unwrap();
    assert_eq!((journal[1].event.deletion_reason(), has_secret(&cluster)), (None, true));
}

#[test]
fn diverged_deletion_is_counted_and_reaches_sinks_as_a_plain_tombstone() {
    let mut cluster = Cluster::with_acme();
    let holders = vec![crate::support::enroll::key(1)];
    let alternatives =
        vec![Alternative { heads: vec![make::hash("other")], holders, content: Some("{}".into()) }];
    let divergence = Divergence { holders: Vec::new(), alternatives };
    let body = EventBody::Versions { hashes: Vec::new(), divergence, summary: "[]".into() };
    cluster.done(append(
        &cluster,
        "a",
        vec![make::tombstone("t"), NewEvent { body, ..make::snapshot("v", b"") }],
    ));
    let event = query::journal_events(&cluster.rows, &org("acme"), 1, 1, usize::MAX)
        .unwrap()
        .remove(0)
        .event;
    let Provenance { diverged, versions, .. } = event.provenance.unwrap();
    assert_eq!((event.kind, diverged, versions), (EventKind::Tombstone, true, None));
    assert_eq!(
        query::document_totals(&cluster.rows, &org("acme"), &app("alpha")).unwrap().diverged,
        1
    );
}

#[test]
fn patterns_match_whole_collection_names() {
    for (pattern, matching, other) in [
        ("tracks", "tracks", "tracks2"),
        ("nats.*", "nats.", "nat"),
        ("*-reports", "contact-reports", "contact-reports-old"),
        ("a*b*a", "abba", "ab"),
        ("a*a", "aa", "a"),
    ] {
        assert_eq!(
            [matching, other].map(|name| make::policy(pattern).matches(name)),
            [true, false],
            "{pattern}"
        );
    }
}

#[test]
fn removing_an_exemption_counts_as_removing_documents() {
    let expiring = |pattern, after_ms| {
        let mut policy = make::policy(pattern);
        policy.expire_after_ms = Some(after_ms);
        policy
    };
    let stored = [make::policy("orders"), expiring("*", 5000)];
    assert!(!may_remove_more(
        &stored,
        &[make::policy("orders"), expiring("*", 6000), make::policy("x")]
    ));
    assert!(!may_remove_more(&stored, &[]));
    assert!(may_remove_more(&stored, &[make::policy("orders"), expiring("*", 4000)]));
    assert!(may_remove_more(&stored, &[expiring("*", 5000)]));
}

#[test]
fn since_version_11_only_a_withheld_version_ends_the_withholding_and_is_audited_as_published() {
    use AuditAction::{PublishWithheldVersion, ResolveDivergence};
    for (version, chosen, is_accepted, name) in [
        (11, "withheld", true, PublishWithheldVersion),
        (11, "readable", false, ResolveDivergence),
        (11, "current", false, ResolveDivergence),
        (10, "withheld", true, ResolveDivergence),
        (10, "readable", true, ResolveDivergence),
    ] {
        let mut cluster = Cluster::with_acme_at(version);
        cluster.done(append(&cluster, "a", vec![make::change("old", &[])]));
        cluster.done(request("a", DocumentAction::Erase));
        cluster.done(append(&cluster, "a", vec![make::deletion("e", DeletionReason::Erased)]));
        let alternative = |name, content: Option<&str>| Alternative {
            heads: vec![make::hash(name)],
            holders: vec![PublicKey([1; 32])],
            content: content.map(str::to_owned),
        };
        let alternatives = vec![alternative("withheld", None), alternative("readable", Some("{}"))];
        let divergence = Divergence { holders: Vec::new(), alternatives };
        let body = EventBody::Versions { hashes: Vec::new(), divergence, summary: "[]".into() };
        let versions = NewEvent { body, ..make::change("versions", &[]) };
        cluster.done(append(&cluster, "a", vec![make::snapshot("later", b"x"), versions]));

        let heads = (chosen != "current").then(|| vec![make::hash(chosen)]);
        cluster.done(request("a", DocumentAction::Resolve(heads)));
        let erased = erased_document(&cluster.rows, &org("acme"), &app("alpha"), &doc("a"));
        assert_eq!(erased.unwrap().unwrap().is_accepted, is_accepted, "{version} {chosen}");
        assert_eq!(cluster.last_audit_entry().operation(), name, "{version} {chosen}");
    }
}
