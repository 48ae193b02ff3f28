//! All pages of a listing read about as many rows as one pass over it, and any page can be requested again.

use std::sync::atomic::Ordering;

use automerge::AutoCommit;
use peat_gateway_api_types::SummaryView;
use peat_gateway_api_types::query::{AsOfQuery, ContentQuery, VersionsQuery};
use peat_gateway_state::ids::PublicKey;

use super::events::{change_from, with_formation};
use super::*;
use crate::documents::queries::{Format, QueryPage};
use crate::documents::sorted_listing::{Order, position_in};

const SENDER: Option<PublicKey> = Some(PublicKey([1; 32]));
const FORMATION: (&str, &str) = ("acme", "alpha");
const ITEMS: i64 = 400;
const LIMIT: usize = 20;

/// Some items, and the cursor of the following ones.
type Items = (Vec<String>, Option<String>);

/// Returns the items of all pages, and the number of rows that were read for them.
async fn read_all(
    cluster: &Memory,
    page: impl AsyncFn(Option<String>) -> Items,
) -> (Vec<String>, u64) {
    cluster.rows_read.store(0, Ordering::Relaxed);
    let mut pages = vec![(None, page(None).await)];
    while let Some((_, (_, cursor @ Some(_)))) = pages.last() {
        pages.push((cursor.clone(), page(cursor.clone()).await));
    }
    let rows = cluster.rows_read.load(Ordering::Relaxed);
    // The node has handed out what it had read ahead, so these are read as on another node.
    for (cursor, (items, _)) in pages.iter().rev().step_by(6) {
        assert_eq!(page(cursor.clone()).await.0, *items, "{cursor:?}");
    }
    (pages.into_iter().flat_map(|(_, (items, _))| items).collect(), rows)
}

/// Returns a formation whose documents' values are a permutation of their numbers, and the keys in that order.
async fn with_documents() -> (Service, Arc<Memory>, Vec<String>) {
    let (service, cluster) = with_formation().await;
    let keys = Vec::from_iter((0..ITEMS).map(|value| format!("units:{:03}", value * 37 % ITEMS)));
    for (value, key) in (0..).zip(&keys) {
        change_from(&cluster, SENDER, key, &mut AutoCommit::new(), value);
    }
    (service, cluster, keys)
}

#[tokio::test]
async fn pages_of_a_query_read_at_most_three_times_the_rows_of_its_export() {
    let (service, cluster, by_value) = with_documents().await;
    let mut by_key = by_value.clone();
    by_key.sort();
    let descending = by_value.iter().rev().cloned().collect();
    for (sort, expected) in [("value", by_value), ("-value", descending), ("", by_key)] {
        let query: ContentQuery = spec(json!({"sort": sort, "filter": "value >= 0"}));
        let query = (&query, AsOfQuery::default());
        let documents = &service.documents;
        let export = async || {
            let reply = documents.export(&call(), FORMATION, query, Format::Ndjson).await;
            let mut export = reply.unwrap().value;
            while export.next().await.unwrap().is_some() {}
        };
        export().await;
        cluster.rows_read.store(0, Ordering::Relaxed);
        export().await;
        let exported = cluster.rows_read.load(Ordering::Relaxed);
        let (keys, rows) = read_all(&cluster, async |cursor| {
            let page = QueryPage::new(LIMIT, cursor, true);
            let result = documents.query(&call(), FORMATION, query, page).await.unwrap().value;
            assert_eq!(result.total, Some(ITEMS as u64));
            (result.documents.into_iter().map(|one| one.doc_id).collect(), result.next_cursor)
        })
        .await;
        assert_eq!(keys, expected, "{sort}");
        assert!(rows <= 3 * exported, "{sort}: {rows} rows, and {exported} for the export");
    }
}

/// Sorts by the key, read from its end.
struct Backward(Option<String>);

impl Order for Backward {
    type Rank = String;

    fn description(&self) -> String {
        "backward".to_owned()
    }

    fn rank(&self, document: &SummaryView) -> Option<String> {
        Some(self.position_after(document))
    }

    fn previous(&self) -> Option<String> {
        self.0.clone()
    }

    fn position_after(&self, document: &SummaryView) -> String {
        document.doc_id.chars().rev().collect()
    }
}

#[tokio::test]
async fn pages_of_a_sorted_listing_share_their_scans_and_read_no_content() {
    let (service, cluster, mut expected) = with_documents().await;
    expected.sort_by_key(|key| String::from_iter(key.chars().rev()));
    // The first scan of the smaller pages doesn't reach the end.
    for (limit, scans) in [(LIMIT, 1), (15, 2)] {
        let (keys, rows) = read_all(&cluster, async |cursor: Option<String>| {
            let order = Backward(cursor.as_deref().map(|cursor| position_in(cursor).to_owned()));
            let page = ListingPage { limit, cursor, counts_keys: false };
            let documents = &service.documents;
            let reply =
                documents.list_sorted(&call(), FORMATION, Selection::default(), order, page).await;
            let page = reply.unwrap().value;
            assert_eq!(page.total, expected.len());
            (page.documents.into_iter().map(|one| one.doc_id).collect(), page.next_cursor)
        })
        .await;
        assert_eq!(keys, expected);
        assert!(rows < (scans + 1) * ITEMS as u64, "{rows} rows in pages of {limit}");
    }
}

#[tokio::test]
async fn pages_of_versions_share_one_replay_and_those_of_changes_list_each_once() {
    const KEY: &str = "units:1";
    let (service, cluster) = with_formation().await;
    let documents = &service.documents;
    let mut document = AutoCommit::new();
    (1..=ITEMS).for_each(|value| change_from(&cluster, SENDER, KEY, &mut document, value));
    let versions = async |limit, cursor| {
        let request = (VersionsQuery::default(), QueryPage::new(limit, cursor, false));
        let reply = documents.versions(&call(), FORMATION, KEY, request).await;
        let (versions, cursor) = reply.unwrap().value;
        (versions.iter().map(|one| one.content.get().to_owned()).collect(), cursor)
    };
    let (all, once) = read_all(&cluster, async |cursor| versions(1000, cursor).await).await;
    assert_eq!(all, Vec::from_iter((1..=ITEMS).rev().map(|at| format!(r#"{{"value":{at}}}"#))));
    let (paged, rows) = read_all(&cluster, async |cursor| versions(LIMIT, cursor).await).await;
    assert_eq!(paged, all);
    assert!(rows < once * 3 / 2, "{rows} rows, and {once} for one page");

    let changes = async |limit, cursor: Option<String>| {
        let before = cursor.map(|number| number.parse().unwrap());
        let reply = documents.changes_page(&call(), FORMATION, KEY, before, limit).await;
        let page = reply.unwrap().value;
        let cursor = page.items.last().filter(|_| page.more).map(|last| last.number.to_string());
        (page.items.iter().map(|one| json!(one).to_string()).collect(), cursor)
    };
    let (all, _) = read_all(&cluster, async |cursor| changes(1000, cursor).await).await;
    assert_eq!(all.len(), ITEMS as usize);
    assert_eq!(read_all(&cluster, async |cursor| changes(LIMIT, cursor).await).await.0, all);
}
