//! Listing, fields and history of documents sent by a real device.

use std::net::SocketAddr;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjType, ROOT, ScalarValue};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use serde_json::json;

use super::{Fixture, column, item, run_scenario};
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::{now_ms, ports};

const DOCUMENTS: &str = "/orgs/acme/formations/field/documents";
/// More changes than a document keeps before it is compacted.
const MANY_CHANGES: u64 = 300;

#[test]
fn documents_are_found_and_show_who_changed_each_field_and_what_was_there_before() {
    run_scenario(Cluster::prepare(1), async |fixture| {
        let began = now_ms();
        let node =
            Box::pin(mesh_node(&fixture, samples().expect("Automerge accepts the samples"))).await;
        let complete = [4, 2, MANY_CHANGES];
        fixture.until(DOCUMENTS, |found| column(found, "document_sequence") == complete).await;
        lists(&fixture, &node).await;

        let get = |line: &str| fixture.json(&format!("document {line} --org acme"));
        let changes = get("history field orders:1 --changes");
        assert_eq!(column(&changes, "number"), [4, 3, 2, 1]);
        assert_eq!(changes[0]["received_from"], node.id().to_string());
        assert_eq!(item(&changes[2]["patches"], "path", json!(["status"]))["value"], "shipped");
        let device = json!({ "node_id": "drone-7", "tier": "Endpoint", "public_key": node.id().to_string() });
        fixture.any.create("/orgs/acme/formations/field/certificates", &device).await;
        let shown = get("fields field orders:1");
        assert_eq!(shown["heads"], changes[0]["heads"]);
        for (name, kind, value, before, change) in [
            ("status", "string", json!("shipped"), json!("packed"), 2),
            ("scans", "counter", json!(3), json!(1), 2),
            ("note", "text", json!("fragile"), json!(""), 2),
            ("due", "timestamp", json!(5), json!(null), 3),
            ("seal", "bytes", json!("AP8="), json!(null), 3),
        ] {
            let field = item(&shown["fields"], "path", json!([name]));
            assert_eq!(
                [&field["type"], &field["value"], &field["before"]],
                [&json!(kind), &value, &before]
            );
            assert_eq!(field["change"]["hash"], changes[change]["hash"], "{name}");
            assert_eq!(field["change"]["received_from"], "drone-7");
            assert!(
                (Some(began)..=Some(now_ms())).contains(&field["change"]["observed_at"].as_u64())
            );
        }
        let contested = item(&shown["fields"], "path", json!(["route", 0]));
        assert_eq!(contested["value"], shown["content"]["route"][0]);
        assert_eq!(
            column(&contested["concurrent"], "value"),
            [if contested["value"] == "east" { "west" } else { "east" }]
        );
        let first = get(&format!("get field orders:1 --heads {}", text(&changes[3], "hash")));
        assert_eq!(first["content"]["status"], "packed");
        fixture
            .run(&format!("document get field orders:1 --org acme --heads {}", "0".repeat(64)))
            .failed(3);
        fixture.run("document get field orders:1 --org acme --heads 12").failed(4);

        let wrapped = get("fields field orders:2");
        let changes = get("history field orders:2 --changes");
        let origins = json!(column(&wrapped["fields"], "change"));
        assert_eq!(column(&origins, "hash"), column(&changes, "hash"));
        assert_eq!(wrapped["fields"][0]["before"], 1);
        assert_eq!(changes[1]["patches"][0]["value"], json!({ "speed": 1, "unit": "a" }));
        assert_eq!(get("fields field orders:2 --stored")["fields"][0]["type"], "bytes");

        // Each stored change takes at least its 32-byte dependency, so a smaller document has been compacted.
        let long = format!("{DOCUMENTS}/ordersx:1");
        fixture.until(&long, |found| found["bytes"].as_u64() < Some(32 * MANY_CHANGES)).await;
        let oldest = fixture.any.read(&format!("{long}/changes?before=3")).await;
        assert_eq!(column(&oldest, "received_from"), ["drone-7"; 2]);
        assert_eq!(oldest[1]["patches"][0]["value"], 0);
    });
}

async fn lists(fixture: &Fixture, node: &MeshNode) {
    let key = "orders:15".to_owned();
    node.write(&Change::Put {
        key: key.clone(),
        fields: [("n".to_owned(), json!(1))].into_iter().collect(),
    })
    .expect("a write");
    fixture.any.read(&format!("{DOCUMENTS}/{key}")).await;
    node.write(&Change::Delete { key, reason: None }).expect("a deletion");
    let deleted = fixture
        .until(&format!("{DOCUMENTS}/orders:15?fields=true"), |found| found["deleted"] == true)
        .await;
    assert_eq!(deleted["fields"], json!([]));
    let keys = |options: &str| {
        column(&fixture.json(&format!("document list field --org acme {options}")), "doc_id")
    };
    assert_eq!(keys("--collection orders"), ["orders:1", "orders:15", "orders:2"]);
    assert_eq!(keys("--collection orders --prefix 1"), ["orders:1", "orders:15"]);
    assert_eq!(keys("--prefix ordersx"), ["ordersx:1"]);
    assert_eq!(keys("--newest -n 1"), ["orders:15"]);
    let page = fixture
        .any
        .get(&format!("{DOCUMENTS}?order=newest&prefix=orders:1&limit=1"))
        .await
        .expect("a page");
    let next =
        page.header("link").and_then(|link| link.split(['<', '>']).nth(1)).expect("a second page");
    assert_eq!(column(&fixture.any.read(next).await, "doc_id"), ["orders:1"]);
    for (order, expected) in [
        ("sort=-doc_id&q=orders:", ["orders:15", "orders:2", "orders:1"]),
        ("collection=orders&key_count=false", ["orders:1", "orders:15", "orders:2"]),
    ] {
        let mut next = Some(format!("{DOCUMENTS}?{order}&limit=2"));
        for keys in expected.chunks(2) {
            let url = next.expect("another page");
            let rows = fixture.any.read(&url).await;
            assert_eq!(column(&rows, "doc_id"), keys, "{url}");
            assert_eq!(rows[0].get("key_count"), None, "{url}");
            let page = fixture.any.get(&url).await.expect("a page");
            next = page
                .header("link")
                .and_then(|link| link.split(['<', '>']).nth(1))
                .map(str::to_owned);
        }
        assert_eq!(next, None);
    }
    let counts = fixture.json("document count field --org acme");
    assert_eq!([&counts["documents"], &counts["deleted"]], [4, 1]);
    assert_eq!(column(&counts["collections"], "documents"), [3, 1]);
}

/// Returns a document with every kind of history, one in the format of peat-protocol's document API, and one
/// with a long history.
fn samples() -> Result<[(&'static str, AutoCommit); 3], automerge::AutomergeError> {
    let [mut order, mut wrapped, mut long] = [(); 3].map(|()| AutoCommit::new());
    order.put(ROOT, "status", "packed")?;
    order.put(ROOT, "scans", ScalarValue::counter(1))?;
    order.put(ROOT, "due", ScalarValue::Timestamp(5))?;
    order.put(ROOT, "seal", vec![0_u8, 255])?;
    let note = order.put_object(ROOT, "note", ObjType::Text)?;
    let route = order.put_object(ROOT, "route", ObjType::List)?;
    order.insert(&route, 0, "north")?;
    order.commit();
    order.put(ROOT, "status", "shipped")?;
    order.increment(ROOT, "scans", 2)?;
    order.splice_text(&note, 0, 0, "fragile")?;
    let mut elsewhere = order.fork();
    order.put(&route, 0, "east")?;
    elsewhere.put(&route, 0, "west")?;
    order.merge(&mut elsewhere)?;
    for speed in [1, 2] {
        wrapped.put(
            ROOT,
            "data",
            json!({ "speed": speed, "unit": "a" }).to_string().into_bytes(),
        )?;
        wrapped.commit();
    }
    for step in 0..MANY_CHANGES {
        long.put(ROOT, "step", step)?;
        // A long text keeps the document in Automerge, so that it gets a compaction instead of a checkpoint.
        if step == 10 {
            let text = long.put_object(ROOT, "text", ObjType::Text)?;
            long.splice_text(&text, 0, 0, &"x".repeat(12_000))?;
        }
        long.commit();
    }
    Ok([("orders:1", order), ("orders:2", wrapped), ("ordersx:1", long)])
}

/// Starts a device that has these documents stored from an earlier run.
async fn mesh_node(fixture: &Fixture, documents: [(&str, AutoCommit); 3]) -> MeshNode {
    let directory = fixture.cluster.directory().join("device");
    std::fs::create_dir(&directory).expect("a directory");
    for (key, mut document) in documents {
        let frame = Frame {
            key: key.to_owned(),
            kind: FrameKind::StateSnapshot,
            payload: document.save().into(),
        };
        std::fs::write(directory.join(format!("{key}.frame")), frame.encode().expect("a frame"))
            .expect("a file");
    }
    let bind = SocketAddr::from(([127, 0, 0, 1], ports::free()));
    fixture.json("org create acme");
    fixture
        .any
        .create(
            "/orgs/acme/formations",
            &json!({ "app_id": "field", "static_peers": [format!("unit@{bind}")] }),
        )
        .await;
    let encoded =
        text(&fixture.any.read("/orgs/acme/formations/field/credentials").await, "credentials");
    let credentials =
        Credentials::decode(&STANDARD.decode(encoded).expect("base64")).expect("credentials");
    let config = NodeConfig::new("unit", "field", credentials.formation_secret().clone());
    MeshNode::start(NodeConfig { bind, state_directory: Some(directory), ..config })
        .await
        .expect("a device starts")
}
