//! Generated commands that end documents, and what must hold for deleted and erased ones.

use std::collections::BTreeSet;

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::*;
use peat_gateway_state::space::Space;
use peat_gateway_state::version_gates::POLICIES_FROM;
use peat_gateway_state::{Command, codec, keys, query};

use crate::support::Rows;
use crate::support::make::{self, app, doc, org, sink_id};

const READ: &str = "rows in memory are read";

pub(super) fn command(
    fence: Fence,
    org_id: &str,
    app_id: &str,
    sink: &str,
    document: &str,
    number: u64,
    index: u64,
) -> Command {
    let formation = (org(org_id), app(app_id));
    let delete = |reason| {
        let events = vec![make::deletion(&format!("d{index}"), reason)];
        make::append(fence, org_id, vec![make::batch(app_id, document, events)])
    };
    let request = |action| {
        Command::ChangeDocument(ChangeDocument::new(formation.clone(), doc(document), action))
    };
    match number {
        0..2 => delete(DeletionReason::Expired),
        2 => Command::SendDeletions(SendDeletions::new(org(org_id), app(app_id))),
        3..7 => delete(DeletionReason::Erased),
        7 => {
            let change =
                CoverageChange::Backfill { scope: BackfillScope::default(), resends: false };
            Command::ChangeCoverage(ChangeCoverage::new(org(org_id), sink_id(sink), change))
        }
        8..10 => request(DocumentAction::Erase),
        10 => request(DocumentAction::Resolve(None)),
        11 => Command::ContinueErasure(ContinueErasure::new(fence, org(org_id))),
        12 => Command::SetPolicies(SetPolicies::new(formation, None, vec![make::policy("*")])),
        13 => Command::SetSinkDecoding(SetSinkDecoding::new(
            org(org_id),
            sink_id(sink),
            Decoding::new(true, true),
        )),
        _ => Command::SetApplicationKey(SetApplicationKey::new(
            formation,
            (number == 14).then(|| make::sealed(1)),
        )),
    }
}

/// The queue of deletions has exactly the deleted documents, and the totals count them.
pub(super) fn totals_equal_a_recount(rows: &Rows, id: &OrgId, app_id: &AppId) {
    let mut deleted = BTreeSet::new();
    let mut diverged = 0;
    if query::settings(rows).expect(READ).expect("settings exist").version >= POLICIES_FROM {
        query::scan_documents(rows, (id, app_id), "", None, &mut |document, head| {
            let key =
                keys::deletion(id, app_id, head.sequence.expect("each document has a sequence"));
            deleted.extend(head.deleted.then(|| (key, codec::encode(&document))));
            diverged += u32::from(head.divergence.is_some());
            true
        })
        .expect(READ);
    }
    let queue = keys::deletion(id, app_id, 0)..keys::deletion(id, app_id, u64::MAX);
    let queued =
        rows.of(Space::ChangeIndex).into_iter().map(|(key, value)| (key.to_vec(), value.to_vec()));
    assert_eq!(queued.filter(|(key, _)| queue.contains(key)).collect::<BTreeSet<_>>(), deleted);
    let totals = query::document_totals(rows, id, app_id).expect(READ);
    assert_eq!((totals.deleted as usize, totals.diverged), (deleted.len(), diverged));
}

/// No event from before a document's erasure has content, in the journal or as a dead letter.
pub(super) fn erased_content_is_gone(rows: &Rows, id: &OrgId) {
    assert_eq!(query::erasures(rows, id).expect(READ), [], "these journals take one step");
    let journal = query::journal_events(rows, id, 0, usize::MAX, usize::MAX).expect(READ);
    let mut stored = journal.clone();
    for sink in query::sinks(rows, id, None, usize::MAX).expect(READ) {
        for letter in query::dead_letters(rows, id, &sink.sink_id, None, usize::MAX).expect(READ) {
            stored.extend(
                query::dead_letter_event(rows, id, &sink.sink_id, letter.sequence).expect(READ),
            );
        }
    }
    for erasure in
        journal.iter().filter(|one| one.event.deletion_reason() == Some(DeletionReason::Erased))
    {
        let document =
            |one: &query::JournaledEvent| (one.event.app_id.clone(), one.event.document.clone());
        for earlier in stored
            .iter()
            .filter(|one| one.sequence < erasure.sequence && document(one) == document(erasure))
        {
            assert_eq!(
                (earlier.event.kind, &earlier.event.patches[..]),
                (EventKind::Tombstone, &b"[]"[..])
            );
        }
    }
}
