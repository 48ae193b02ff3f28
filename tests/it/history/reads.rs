//! A document's versions, fields and changes read the same before and after its history becomes long.

use peat_gateway_mesh::node::MeshNode;
use reqwest::Method;
use serde_json::{Value, json};

use super::{FORMATION, Fixture, TIMEOUT};
use crate::support::cli::run;
use crate::support::{self, wait_for};

const KEY: &str = "sensors:read";
/// Few enough updates for Automerge to serve the reads.
const SHORT: usize = 200;
/// Enough updates for a checkpoint, and for a trim that keeps the newest 256 events.
const LONG: usize = 400;

/// Returns the responses that describe the document as of its update number `SHORT`.
async fn early_responses(fixture: &Fixture, writer: &MeshNode) -> [Value; 3] {
    let head = writer.all_change_hashes(KEY)[SHORT - 1];
    let version = fixture.document(&format!("{KEY}?fields=true&heads={head}")).await;
    let changes = fixture.document(&format!("{KEY}/changes?limit=5&before={}", SHORT + 1)).await;
    [version["content"].clone(), version["fields"].clone(), changes]
}

#[test]
fn reads_survive_a_checkpoint_and_report_where_a_trimmed_history_starts() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let (fixture, writer) = Fixture::start(1).await;
        let api = fixture.cluster.any();
        let url = fixture.cluster.nodes[0].url();
        let changes = || {
            let command =
                ["document", "history", "field", KEY, "--changes", "--org", "acme", "-n", "1000"];
            run(&[&command[..], &["-o", "json", "--url", &url]].concat())
        };
        fixture.update(&[(&writer, KEY)], 0..SHORT).await;
        let expected = early_responses(&fixture, &writer).await;
        assert_eq!(expected[1][0]["before"], SHORT - 2);
        assert_eq!(expected[2][0]["received_from"], expected[1][0]["change"]["received_from"]);

        fixture.update(&[(&writer, KEY)], SHORT..LONG).await;
        assert_eq!(early_responses(&fixture, &writer).await, expected);
        let whole = fixture.document(&format!("{KEY}?fields=true")).await;
        let listed = changes();
        assert!(whole.get("history_from").is_none() && listed.stderr.is_empty(), "{listed:?}");
        let listed = listed.json();
        assert_eq!(listed.as_array().map(Vec::len), Some(LONG));

        let retention = json!({"max_bytes": 65536});
        let set =
            api.send(Method::PUT, "/orgs/acme/history/retention", Some(&retention), &[]).await;
        assert_eq!(set.unwrap().status, 200);
        // A later pass may trim again, so the responses have to agree within one attempt.
        let path = format!("{FORMATION}/documents/{KEY}");
        let first = wait_for("a trimmed history", TIMEOUT, || async {
            let trimmed = api.get_json(&format!("{path}?fields=true")).await?;
            let first = trimmed["history_from"].as_u64().ok_or_else(|| trimmed.to_string())?;
            for name in ["content", "fields", "changes", "heads"] {
                assert_eq!(trimmed[name], whole[name], "{name}");
            }
            let retained = changes();
            if !retained.stderr.contains(&format!("kept from change {first};")) {
                return Err(retained.stderr);
            }
            let kept = LONG + 1 - first as usize;
            assert_eq!(retained.json().as_array().unwrap()[..], listed.as_array().unwrap()[..kept]);
            Ok(first)
        })
        .await;
        assert_eq!(api.read(&format!("{path}/changes?before={first}")).await, json!([]));
        assert_eq!(early_responses(&fixture, &writer).await, expected);

        // A new sink's snapshot is built from the checkpoint.
        let sink = json!({"sink_type": {"File": {"name": "late"}}, "start": "snapshot"});
        api.create("/orgs/acme/sinks", &sink).await;
        wait_for("the snapshot", TIMEOUT, || async {
            let mut events = fixture.events(KEY).into_iter();
            let is_current = |event: Value| event["patches"] == whole["content"];
            events.any(is_current).then_some(()).ok_or("no event has the whole content")
        })
        .await;
    });
}
