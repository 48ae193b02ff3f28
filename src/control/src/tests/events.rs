use std::time::Duration;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use peat_gateway_state::command::{
    AppendChanges, DocumentBatch, EventBody, NewEvent, RejectionRecord, RowForm, SequencedEvent,
};
use peat_gateway_state::ids::{DocumentKey, PublicKey, SinkId};
use peat_gateway_state::record::{EnrollmentPolicy, EventKind};
use peat_gateway_state::{Actor, Outcome};
use serde_json::json;

use super::super::organizations::journal::FollowerEvent;
use super::*;
use peat_gateway_api_types::Start;

const KEY: &str = "tracks:a/b:c";

/// Appends one more change of the document to the journal, as an observer would.
fn change(cluster: &Memory, document: &mut AutoCommit, value: i64) {
    change_at(cluster, KEY, document, value);
}

pub(super) fn change_at(cluster: &Memory, key: &str, document: &mut AutoCommit, value: i64) {
    change_from(cluster, None, key, document, value);
}

pub(super) fn change_from(
    cluster: &Memory,
    sender: Option<PublicKey>,
    key: &str,
    document: &mut AutoCommit,
    value: i64,
) {
    let before = document.get_heads();
    document.put(ROOT, "value", value).unwrap();
    document.commit();
    let events = document
        .get_changes(&before)
        .into_iter()
        .map(|change| {
            SequencedEvent::Inline(NewEvent {
                change_hash: Hash32(change.hash().0),
                actor: change.actor_id().to_hex_string(),
                patches: format!(r#"[{{"value":{value}}}]"#).into_bytes(),
                body: EventBody::Change {
                    deps: change.deps().iter().map(|hash| Hash32(hash.0)).collect(),
                    bytes: change.raw_bytes().to_vec(),
                },
                wrapping: None,
                images: None,
                too_deep: None,
                reported_time: None,
            })
        })
        .collect();
    let batch = DocumentBatch {
        app_id: app_id("alpha").unwrap(),
        document: DocumentKey::parse(key).unwrap(),
        events,
        sender,
    };
    let outcome = cluster.lead(Command::AppendChanges(AppendChanges {
        fence: cluster.fence(),
        org_id: org_id("acme").unwrap(),
        batches: vec![batch],
        rows: RowForm::Shared,
    }));
    assert!(matches!(outcome, Outcome::Appended { known: 0, .. }), "{outcome:?}");
}

pub(super) async fn with_formation() -> (Service, Arc<Memory>) {
    let (service, cluster) = service().await;
    let new = new_formation("alpha", EnrollmentPolicy::Open);
    service.formations.create(&call(), "acme", new).await.unwrap();
    (service, cluster)
}

#[tokio::test]
async fn documents_are_built_from_their_changes_on_read() {
    let (service, cluster) = with_formation().await;
    let mut document = AutoCommit::new();
    for value in 1..=3 {
        change(&cluster, &mut document, value);
    }
    let listed = service
        .documents
        .list(
            &call(),
            ("acme", "alpha"),
            Selection::default(),
            ListingPage { limit: 10, cursor: None, counts_keys: true },
        )
        .await
        .unwrap()
        .value;
    assert_eq!(listed.items[0].doc_id.as_str(), KEY);
    let view = service
        .documents
        .get(&call(), "acme", "alpha", KEY, ReadOptions::default())
        .await
        .unwrap()
        .value;
    assert_eq!(view.content.get(), r#"{"value":3}"#);
    assert_eq!((view.document_sequence, view.heads.len()), (3, 1));
    assert_eq!(
        code_of(
            service.documents.get(&call(), "acme", "alpha", "no", ReadOptions::default()).await
        ),
        "not_found"
    );
    assert_eq!(
        code_of(service.documents.get(&call(), "acme", "beta", KEY, ReadOptions::default()).await),
        "not_found"
    );
}

#[tokio::test]
async fn the_journal_is_read_in_pages_and_lag_is_counted() {
    let (service, cluster) = with_formation().await;
    let new = spec(json!({ "sink_type": { "File": { "name": "out" } }, "start": Start::Earliest }));
    let sink: SinkId = service.sinks.create(&call(), "acme", new).await.unwrap().value.sink.sink_id;
    let mut document = AutoCommit::new();
    for value in 1..=3 {
        change(&cluster, &mut document, value);
    }
    let tail = service.journal.read(&call(), "acme", 1, 1).await.unwrap().value;
    assert_eq!((tail.events.len(), tail.head, tail.trimmed), (1, 3, 0));
    let event = &tail.events[0];
    assert_eq!((event.sequence, event.document_sequence, event.kind), (2, 2, EventKind::Change));
    assert_eq!(event.patches, json!([{"value": 2}]));
    assert_eq!((event.document_id.as_str(), event.event_id.len()), (KEY, 64));
    let progress = service.sinks.progress(&call(), "acme", sink.as_str()).await.unwrap().value;
    assert_eq!((progress.head, progress.lag), (3, 3));
}

#[tokio::test]
async fn journal_follower_sees_events_appended_after_it_started() {
    let (service, cluster) = with_formation().await;
    let mut document = AutoCommit::new();
    change(&cluster, &mut document, 1);
    let mut follower = service.journal.follow(&call(), "acme", None).await.unwrap().value;
    let mut from_start = service.journal.follow(&call(), "acme", Some(0)).await.unwrap().value;
    change(&cluster, &mut document, 2);
    for (follower, sequences) in [(&mut follower, vec![2]), (&mut from_start, vec![1, 2])] {
        let next = tokio::time::timeout(Duration::from_secs(5), follower.next());
        let Some(FollowerEvent::Events(events)) = next.await.unwrap().unwrap() else {
            panic!("expected events");
        };
        assert_eq!(events.iter().map(|event| event.sequence).collect::<Vec<_>>(), sequences);
    }
    let (ended, deleted) =
        tokio::join!(tokio::time::timeout(Duration::from_secs(5), follower.next()), async {
            service.organizations.delete(&call(), "acme", None).await
        },);
    deleted.unwrap();
    assert_eq!(ended.unwrap().unwrap(), None);
}

#[tokio::test]
async fn audit_is_filtered_by_formation_and_rejections_are_written_once() {
    let (service, _) = with_formation().await;
    let of_alpha = service
        .audit
        .search(
            &call(),
            Some("acme"),
            Search { app: Some("alpha".into()), ..Search::default() },
            10,
        )
        .await
        .unwrap()
        .value;
    assert_eq!(of_alpha.entries.len(), 1);
    assert_eq!(of_alpha.entries[0].target, "formation/acme/alpha");
    let all =
        service.audit.search(&call(), Some("acme"), Search::default(), 1).await.unwrap().value;
    let before = all.left.end;
    let rest = service
        .audit
        .search(&call(), Some("acme"), Search { before: Some(before), ..Search::default() }, 10)
        .await
        .unwrap()
        .value;
    assert_eq!((rest.entries.len(), rest.left.is_empty()), (1, true));
    let rejection = RejectionRecord {
        org_id: None,
        actor: Actor {
            principal: "anonymous".to_owned(),
            source: "127.0.0.1".to_owned(),
            request_id: String::new(),
            method: None,
        },
        target: "GET /orgs".to_owned(),
        code: "unauthenticated".to_owned(),
        count: 3,
        details: None,
    };
    for _ in 0..2 {
        service.rejections.write("batch", vec![rejection.clone()]).await.unwrap();
    }
    let entries =
        service.audit.search(&call(), None, Default::default(), 100).await.unwrap().value.entries;
    let counted: Vec<_> =
        entries.iter().filter(|entry| entry.target == "GET /orgs").map(|e| e.count).collect();
    assert_eq!(counted, [3]);
}
