//! Queries agree with a plain evaluation of the same documents, however they are paged, stepped and cached.

mod meaning;
mod read_ahead;

use std::time::{Duration, Instant};

use automerge::transaction::Transactable as _;
use automerge::{AutoCommit, ROOT};
use peat_gateway_api_types::QueryResult;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId};
use peat_gateway_state::record::{ChangeRow, Document};
use peat_gateway_state::{MemoryRows, Space, codec, keys};
use serde_json::{Value, json};

use super::*;

/// A formation's rows and a node's cache.
#[derive(Default)]
struct Formation {
    rows: MemoryRows,
    cache: ContentCache,
    events: u64,
}

/// A seeded generator of numbers below a bound (xorshift).
pub(crate) fn numbers(seed: u64) -> impl FnMut(usize) -> usize {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move |bound| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 8) as usize % bound
    }
}

fn parameters(text: &str) -> ContentQuery {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    serde_json::from_value(pairs.collect()).expect("known parameters")
}

impl Formation {
    fn ids() -> (OrgId, AppId) {
        (OrgId::from_trusted("acme"), AppId::from_trusted("field"))
    }

    /// Stores a document's whole history, with one row per change.
    fn store(&mut self, key: &str, document: &mut AutoCommit) {
        let (org, app) = Self::ids();
        let row = keys::document(&org, &app, &DocumentKey::from_trusted(key));
        let changes = document.get_changes(&[]);
        self.events += 1;
        let head = Document {
            heads: document.get_heads().iter().map(|hash| Hash32(hash.0)).collect(),
            document_sequence: changes.len() as u64,
            changes: changes.len() as u64,
            sequence: Some(self.events),
            ..Document::default()
        };
        for (sequence, change) in (1..).zip(changes) {
            let value = ChangeRow {
                hash: Hash32(change.hash().0),
                bytes: change.raw_bytes().to_vec(),
                following: None,
            };
            self.rows.insert(
                (Space::DocumentChange, keys::document_change(&row, sequence)),
                codec::encode(&value),
            );
        }
        self.rows.insert((Space::Document, row), codec::encode(&head));
    }

    /// Stores documents as peat-node does, under the keys `units:0`, `units:1` and so on.
    fn of(contents: &[&str]) -> Self {
        let mut formation = Self::default();
        for (number, content) in contents.iter().enumerate() {
            let mut document = AutoCommit::new();
            document.put(ROOT, "value", *content).expect("a write");
            formation.store(&format!("units:{number}"), &mut document);
        }
        formation
    }

    /// Returns a page after at most `steps` documents, if the scan may pause.
    fn page(
        &mut self,
        text: &str,
        limit: usize,
        steps: usize,
        cursor: Option<&str>,
    ) -> QueryResult {
        let query = Query::parse(&parameters(text), AsOfQuery::default()).expect("a valid query");
        let (org, app) = Self::ids();
        let mut scan = Scan::new(query, Extent::Page, limit, cursor).expect("a valid cursor");
        let mut source =
            Source::new(&self.rows, (&org, &app), &mut self.cache).expect("valid rows");
        for step in 1.. {
            if scan.step(&mut source, Instant::now()).expect("valid rows")
                || (scan.may_pause() && step >= steps)
            {
                break;
            }
        }
        scan.page(&mut source, limit, Instant::now() + Duration::from_secs(60)).expect("valid rows")
    }

    /// Returns the numbers in the keys of all matches.
    fn find(&mut self, text: &str, limit: usize, steps: usize) -> Vec<usize> {
        let mut found = Vec::new();
        let mut cursor = None::<String>;
        loop {
            let result = self.page(text, limit, steps, cursor.as_deref());
            found.extend(
                result
                    .documents
                    .iter()
                    .filter_map(|row| row.doc_id.strip_prefix("units:")?.parse::<usize>().ok()),
            );
            cursor = result.next_cursor;
            if cursor.is_none() {
                return found;
            }
        }
    }

    fn export(&mut self, text: &str, format: Format) -> Result<String, InvalidQuery> {
        let mut scan = format.scan(Query::parse(&parameters(text), AsOfQuery::default())?)?;
        let (org, app) = Self::ids();
        let mut source =
            Source::new(&self.rows, (&org, &app), &mut self.cache).expect("valid rows");
        while !scan.step(&mut source, Instant::now()).expect("valid rows") {}
        let mut export = Export::new(scan, format)?;
        let mut file = Vec::new();
        while !export.is_done() {
            file.extend(export.next_part(&mut source, Instant::now()).expect("valid rows"));
        }
        Ok(String::from_utf8(file).expect("UTF-8"))
    }
}

#[test]
fn filters_words_and_boxes_select_what_they_say() {
    let mut formation = Formation::of(&[
        r#"{"battery":15,"status":"Active","tags":["red","Überland"],"lat":10,"lon":179.5,"ns":1800000000000000001}"#,
        r#"{"battery":"19.5","status":null,"power":{"cells":[{"v":3,"ok":true},{"v":4,"ok":false}]},"a.b":1}"#,
        r#"{"battery":100,"home":{"lat":1,"lon":1},"position":{"latitudeDeg":"10","longitudeDeg":-179.5}}"#,
        r#"{"geometry":{"type":"Point","coordinates":[1,2]},"ns":1800000000000000002}"#,
        "[7,8]",
    ]);
    for (query, expected) in [
        ("filter=battery lt 20", &[0, 1][..]),
        ("filter=battery GE 19.5 and not (battery eq 1e2)", &[1]),
        (r#"filter=status eq "ACTIVE" or value gt 7"#, &[0, 4]),
        (r#"filter=status ne "active""#, &[1, 2, 3, 4]),
        ("filter=status pr", &[0]),
        ("filter=battery eq null", &[3, 4]),
        (r#"filter=tags sw "über""#, &[0]),
        ("filter=power.cells.v eq 4 and a.b eq 1", &[1]),
        ("filter=power.cells[v eq 4 and ok eq true]", &[]),
        ("filter=ns gt 1800000000000000001", &[3]),
        (r#"filter=@id eq "2" and @collection eq "units""#, &[2]),
        ("q=überLAND 15", &[0]),
        ("q=battery", &[]),
        ("bbox=179,0,-179,20", &[0, 2]),
        ("bbox=0.5, 0.5, 1.5, 2.5", &[3]),
        ("collection=unit", &[]),
        ("collection=units&prefix=3", &[3]),
        ("sort=-ns", &[3, 0, 1, 2, 4]),
        ("sort=battery", &[0, 1, 2, 3, 4]),
    ] {
        assert_eq!(formation.find(query, 100, 100), expected, "{query}");
    }
}

#[test]
fn invalid_parameters_are_named() {
    for (text, expected) in [
        ("filter=battery less 20", "=, !=, <"),
        (r#"filter=@modified gt "yesterday""#, "a time such as"),
        (r#"filter=@modified < "2030""#, "a time such as"),
        ("filter=status eq ok", "double quotes"),
        ("filter=status co 5", "double quotes"),
        ("filter=@name pr", "@sender"),
        ("bbox=48,11,49", "west,south"),
        ("bbox=0,50,1,40", "west,south"),
        ("bbox=NaN,0,1,1", "west,south"),
        ("sort=-", "name of a field"),
    ] {
        let error = Query::parse(&parameters(text), AsOfQuery::default()).unwrap_err();
        assert!(
            text.starts_with(error.parameter) && error.problem.contains(expected),
            "{text}: {error}"
        );
    }
}

#[test]
fn pages_of_any_size_list_each_match_once_and_in_order() {
    for seed in 0..60 {
        let mut below = numbers(seed);
        let levels: Vec<Option<i64>> =
            (0..below(40)).map(|_| (below(5) > 0).then(|| below(9) as i64 - 4)).collect();
        let contents: Vec<String> = levels
            .iter()
            .map(|level| json!({"level": level.map(|level| level as f64 / 2.0)}).to_string())
            .collect();
        let mut formation = Formation::of(&contents.iter().map(String::as_str).collect::<Vec<_>>());
        let mut expected: Vec<usize> =
            (0..levels.len()).filter(|at| levels[*at] != Some(2)).collect();
        for (sort, sign) in [("", 0), ("level", 1), ("-level", -1)] {
            expected.sort_by_key(|at| {
                (levels[*at].map_or(9 * sign * sign, |level| level * sign), at.to_string())
            });
            let found = formation.find(
                &format!("filter=level ne 1&sort={sort}"),
                1 + below(7),
                1 + below(9),
            );
            assert_eq!(found, expected, "seed {seed}, sort {sort}");
        }
    }
}

#[test]
fn cached_content_follows_changes_merges_and_replaced_histories() {
    for seed in 0..20 {
        let mut below = numbers(seed);
        let mut formation = Formation::default();
        let mut document = AutoCommit::new();
        for step in 0..40 {
            if below(10) == 0 {
                document = AutoCommit::new();
                formation.rows = MemoryRows::default();
            }
            let mut writers = [document.fork(), document.fork()];
            for writer in writers.iter_mut().take(1 + below(2)) {
                writer
                    .put(ROOT, format!("field{}", below(3)), step * 10 + below(10) as i64)
                    .unwrap();
                document.merge(writer).unwrap();
            }
            formation.store("units:0", &mut document);
            let content: Value =
                serde_json::from_str(formation.page("", 1, 9, None).documents[0].content.get())
                    .unwrap();
            assert_eq!(
                content,
                peat_gateway_mesh::json::document(&document),
                "seed {seed}, step {step}"
            );
        }
    }
}

#[test]
fn document_that_cannot_be_decoded_makes_the_result_incomplete() {
    let mut formation = Formation::of(&[r#"{"a":1}"#, r#"{"a":1}"#]);
    let row = formation
        .rows
        .iter_mut()
        .find(|((space, _), _)| *space == Space::DocumentChange)
        .unwrap()
        .1;
    *row =
        codec::encode(&ChangeRow { hash: Hash32([0; 32]), bytes: vec![1, 2, 3], following: None });
    let result = formation.page("filter=a eq 1", 9, 9, None);
    assert_eq!((result.documents.len(), result.unknown, result.complete), (1, 1, false));
}

#[test]
fn exports_keep_text_as_text_and_numbers_exact() {
    let mut formation = Formation::of(&[
        "{\n \"=f\": \"=1+1\", \"n\": -0.10000000000000000001, \"lat\": 1, \"lon\": 2\n}",
        r#"{"o":{"list":[1,"a;@b"],"quote":"say \"hi\",\nthen"}}"#,
    ]);
    let time = "1970-01-01T00:00:00.000Z";
    assert_eq!(
        formation.export("", Format::Csv).unwrap(),
        format!(
            "\u{feff}doc_id,last_modified,'=f,lat,lon,n,o.list,o.quote,WKT\r\nunits:0,{time},'=1+1,1,2,-0.10000000000000000001,,,POINT (2 1)\r\n\
             units:1,{time},,,,,\"[1,\"\"a;'@b\"\"]\",\"say \"\"hi\"\",\nthen\",\r\n"
        )
    );
    let lines = formation.export("", Format::Ndjson).unwrap();
    assert!(lines.lines().count() == 2 && lines.contains("-0.10000000000000000001"), "{lines}");
    let features: Value =
        serde_json::from_str(&formation.export("fields=o.list", Format::Geojson).unwrap()).unwrap();
    assert_eq!(
        features["features"][0]["geometry"],
        json!({"type": "Point", "coordinates": [2.0, 1.0]})
    );
    assert_eq!(
        features["features"][1]["properties"],
        json!({"doc_id": "units:1", "last_modified": time, "o.list": [1, "a;@b"]})
    );
    let empty: Value =
        serde_json::from_str(&formation.export("q=nothing", Format::Geojson).unwrap()).unwrap();
    assert_eq!(empty["features"], json!([]));

    let wide: Value = (0..300).map(|number| (format!("f{number}"), number)).collect();
    assert_eq!(
        Formation::of(&[&wide.to_string()]).export("", Format::Csv).unwrap_err().parameter,
        "fields"
    );
}

#[test]
fn random_filters_are_rejected_or_evaluated_without_a_panic() {
    let tokens = [
        "a", "a.b", ".", "@key", "eq", "lt", "pr", "co", "and", "or", "not", "(", ")", "[", "]",
        "<", ">=", "!", "\"", "\"é\"", "1", "null", "-", "\\",
    ];
    let mut below = numbers(1);
    let mut formation = Formation::of(&[r#"{"a":[{"b":1},"é"]}"#]);
    let mut accepted = 0;
    for _ in 0..30_000 {
        let filter: String = (0..2 + below(7))
            .flat_map(|_| [tokens[below(tokens.len())], [" ", " ", ""][below(3)]])
            .collect();
        let text = format!("filter={filter}");
        if Query::parse(&parameters(&text), AsOfQuery::default()).is_ok() {
            accepted += 1;
            assert!(formation.page(&text, 1, 9, None).complete, "{filter}");
        }
    }
    assert!(accepted > 20, "{accepted}");
}
