//! Backups with real processes: saved under load, restored into a new cluster, recovered from one disk
//! (INV-1, INV-3, INV-4, INV-5, INV-7).

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cli::{run, text};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::{DeviceFleet, FORMATION};
use crate::support::load::Load;
use crate::support::webhook::Receiver;
use crate::support::{self, wait_for};

/// A restore raises every counter above this.
const RAISED_MIN: u64 = 1_000_000_000;
/// Number of changes that the device writes before the backup, and again after the restore.
const CHANGES: usize = 400;
const DOCUMENTS: usize = 40;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Removes every document sequence, and returns the lowest.
fn take_sequences(value: &mut Value) -> Option<u64> {
    match value {
        Value::Array(values) => values.iter_mut().filter_map(take_sequences).min(),
        Value::Object(fields) => {
            let own = fields.remove("document_sequence").and_then(|number| number.as_u64());
            fields.values_mut().filter_map(take_sequences).chain(own).min()
        }
        _ => None,
    }
}

/// Returns the API responses, by path, for all records that must survive a restore.
async fn read_all(api: &Api) -> BTreeMap<String, Value> {
    let mut paths = vec!["/orgs".to_owned(), "/cluster/settings".to_owned()];
    let orgs = wait_for("organizations", TIMEOUT, || api.get_json("/orgs?limit=1000")).await;
    for org in orgs.as_array().expect("a list") {
        let org = org["org_id"].as_str().expect("an id");
        for what in ["", "/formations", "/sinks", "/audit?limit=1000", "/journal?limit=1000"] {
            paths.push(format!("/orgs/{org}{what}"));
        }
    }
    let formation = format!("/orgs/acme/formations/{FORMATION}");
    paths.push(format!("{formation}/documents?limit=1000"));
    // Decrypting the genesis requires the key.
    paths.push(format!("{formation}/credentials"));
    for number in 0..DOCUMENTS {
        paths.push(format!("{formation}/documents/sensors%3Aunit-0-{number}"));
    }
    let mut found = BTreeMap::new();
    for path in paths {
        let mut shown = wait_for(&path, TIMEOUT, || api.get_json(&path)).await;
        if path.contains("/audit")
            && let Some(entries) = shown.as_array_mut()
        {
            // Reading credentials, documents and the journal adds audit entries.
            entries.retain(|entry| !support::api::records_a_read(entry));
        }
        // A formation's mesh port and addresses differ from node to node.
        shown.as_object_mut().map(|credentials| credentials.remove("mesh_addresses"));
        if path.ends_with("/formations")
            && let Some(formations) = shown.as_array_mut()
        {
            for formation in formations.iter_mut().filter_map(Value::as_object_mut) {
                formation.retain(|name, _| !name.starts_with("mesh_") || name == "mesh_id");
            }
        }
        found.insert(path, shown);
    }
    found
}

async fn cursor(api: &Api, sink: &str) -> (u64, u64) {
    let path = format!("/orgs/acme/sinks/{sink}/cursor");
    let cursor = wait_for("a cursor", TIMEOUT, || api.get_json(&path)).await;
    let number = |field: &str| cursor[field].as_u64().expect("a number");
    (number("acknowledged"), number("head"))
}

async fn wait_delivered(api: &Api, sinks: &[String], at_least: u64) {
    wait_for("all events in all sinks", TIMEOUT, || async {
        for sink in sinks {
            let (acknowledged, head) = cursor(api, sink).await;
            if head < at_least || acknowledged < head {
                return Err(format!("{sink}: {acknowledged} of {head}, wanted {at_least}"));
            }
        }
        Ok(())
    })
    .await;
}

/// Prepares a node that will run on an existing data directory.
pub(crate) fn one_node_on(data: &Path) -> Cluster {
    let data = data.to_owned();
    Cluster::prepare_with(1, move |_, _| data.clone())
}

fn organizations_of(file: &Path) -> u64 {
    let inspected = run(&["snapshot", "inspect", text(file), "-o", "json"]).json();
    let spaces = inspected["spaces"].as_array().expect("key spaces");
    let organizations = spaces.iter().find(|space| space["space"] == "organization");
    organizations.map_or(0, |space| space["rows"].as_u64().expect("a number"))
}

#[test]
fn a_backup_is_restored_into_a_new_cluster_in_which_everything_resumes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let receiver = Receiver::start().await;
        let folder = tempfile::tempdir().expect("a folder");
        let mut cluster = Cluster::start_relaxed(3).await;
        let any = cluster.any();
        let mut field = DeviceFleet::start(&any, 1, CHANGES, DOCUMENTS).await;
        let secret = format!("whsec_{}", STANDARD.encode([7u8; 32]));
        receiver.trust(&secret);
        let mut sinks = Vec::new();
        for sink in [
            json!({ "sink_type": { "File": { "name": "events" } } }),
            json!({
                "sink_type": { "Webhook": { "url": receiver.url } },
                "credentials": { "signing_secret": secret },
            }),
        ] {
            let created = any.create("/orgs/acme/sinks", &sink).await;
            sinks.push(created["sink_id"].as_str().expect("an id").to_owned());
        }
        field.begin_writing();
        field.finish_writing().await;
        wait_delivered(&any, &sinks, CHANGES as u64).await;
        let new = json!({ "app_id": FORMATION, "label": "spent since", "max_uses": 1 });
        let token = any.create("/orgs/acme/tokens", &new).await;
        let before = read_all(&any).await;
        let old = wait_for("the cluster", TIMEOUT, || any.get_json("/cluster")).await;

        let file = folder.path().join("acme.snapshot");
        let follower = (cluster.leader().await + 1) % 3;
        let url = cluster.nodes[follower].url();
        let saved = run(&["snapshot", "save", text(&file), "--url", &url, "-o", "json"]);
        assert!(saved.stderr.contains("saving: ") && saved.stderr.contains("100 %"), "{saved:?}");
        let saved = saved.json();
        assert_eq!(saved["cluster_id"], old["cluster_id"]);
        cluster.nodes.iter_mut().for_each(support::cluster::NodeProcess::kill);

        let data = folder.path().join("restored");
        let created = run(&["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
        assert_eq!(created.code, 0, "{created:?}");
        let mut new = one_node_on(&data);
        new.start_all();
        new.wait_ready().await;
        let api = new.any();
        let shown = wait_for("the cluster", TIMEOUT, || api.get_json("/cluster")).await;
        assert_ne!(shown["cluster_id"], old["cluster_id"]);
        assert_eq!(shown["nodes"].as_array().map(Vec::len), Some(1));
        assert_eq!(shown["nodes"][0]["name"], "node-1");
        assert!(shown["nodes"][0]["applied_index"].as_u64().expect("a number") > RAISED_MIN);
        let mut after = read_all(&api).await;
        for (path, mut value) in before {
            // Events keep their numbers, and documents continue from a higher one.
            if path.contains("/documents") {
                let old = take_sequences(&mut value);
                let new = after.get_mut(&path).and_then(take_sequences);
                assert!(old.is_none() || new > Some(RAISED_MIN), "{path}: {new:?}");
            }
            assert_eq!(after.get(&path), Some(&value), "{path}");
        }
        let chain = api.read("/cluster/audit?limit=20").await;
        let entry = chain
            .as_array()
            .expect("a list")
            .iter()
            .find(|entry| entry["action"] == "restore_cluster");
        let target = entry.expect("the restore is audited")["target"].to_string();
        assert!(target.contains(old["cluster_id"].as_str().expect("an id")), "{target}");
        let (_, head) = cursor(&api, &sinks[0]).await;
        assert!(head > RAISED_MIN);
        for sink in &sinks {
            assert_eq!(cursor(&api, sink).await, (head, head));
        }

        // Until an operator releases the restored cluster, nothing is delivered and no device is dialed.
        assert_eq!(shown["restored"]["held"], true);
        assert!(shown["restored"]["unknown"].to_string().contains("sinks (of 2)"), "{shown}");
        let token = token["token_id"].as_str().expect("an id");
        assert_eq!(api.read(&format!("/orgs/acme/tokens/{token}")).await["revoked"], true);
        wait_for("the notice", TIMEOUT, || async {
            let health = api.get_json("/health").await?;
            let is_reported = health["problems"].to_string().contains("cluster release");
            if is_reported { Ok(()) } else { Err(health.to_string()) }
        })
        .await;
        let metrics = api.get("/metrics").await.expect("metrics").body;
        assert!(metrics.contains("\npeat_mesh_formations 0\n"), "{metrics}");
        let released = run(&["cluster", "release", "--url", &new.nodes[0].url()]);
        assert_eq!(released.code, 0, "{released:?}");

        // Mesh sync and sink delivery resume.
        field.begin_writing();
        field.finish_writing().await;
        wait_delivered(&api, &sinks, head + CHANGES as u64).await;
        let journal = api.read(&format!("/orgs/acme/journal?after={RAISED_MIN}&limit=1000")).await;
        let sequences: Vec<u64> = journal
            .as_array()
            .expect("a list")
            .iter()
            .map(|event| event["sequence"].as_u64().expect("a number"))
            .collect();
        let first = head + 1;
        assert_eq!(sequences, (first..first + CHANGES as u64).collect::<Vec<_>>());
        assert_eq!(receiver.rejected(), Vec::<String>::new(), "bad signatures");
        let events: Vec<Value> = receiver
            .accepted()
            .iter()
            .map(|(_, body)| serde_json::from_slice(body).expect("JSON"))
            .collect();
        let ids: std::collections::BTreeSet<_> =
            events.iter().map(|event| event["event_id"].to_string()).collect();
        assert_eq!(ids.len(), 2 * CHANGES);
        let documents: Vec<u64> = events
            .iter()
            .filter(|event| event["document_id"] == "sensors:unit-0-0")
            .map(|event| event["document_sequence"].as_u64().expect("a number"))
            .collect();
        let per_document = (CHANGES / DOCUMENTS) as u64;
        assert_eq!(documents.iter().filter(|at| **at > RAISED_MIN).count() as u64, per_document);
        assert!(documents.is_sorted(), "{documents:?}");
    });
}

#[test]
fn a_snapshot_under_load_contains_all_previously_acknowledged_writes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let cluster = Cluster::start(3).await;
        let any = cluster.any();
        let load = Load::start(&any, 6).await;
        wait_for("some load", TIMEOUT, || async {
            match load.acknowledged() {
                count if count > 300 => Ok(()),
                count => Err(count),
            }
        })
        .await;
        let file = folder.path().join("load.snapshot");
        let floors = load.floors();
        let url: Vec<_> = cluster.nodes.iter().map(|node| node.url()).collect();
        let target = file.clone();
        let urls = url.join(",");
        // The writers keep running during the command.
        let saving = tokio::task::spawn_blocking(move || {
            run(&["snapshot", "save", text(&target), "--url", &urls])
        });
        let saved = saving.await.expect("the command runs");
        assert_eq!(saved.code, 0, "{saved:?}");
        let again = run(&["snapshot", "save", text(&file), "--url", &url[0]]).failed(4);
        assert!(again.contains("--overwrite"), "{again}");
        load.check(&any).await;
        load.stop().await;
        cluster.wait_equal().await;
        assert_eq!(organizations_of(&file), 6);

        let data = folder.path().join("restored");
        let created = run(&["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
        assert_eq!(created.code, 0, "{created:?}");
        let mut new = one_node_on(&data);
        new.start_all();
        new.wait_ready().await;
        let api = new.any();
        for (org, floor) in floors {
            let path = format!("/orgs/{org}");
            let shown = wait_for("a read", TIMEOUT, || api.get_json(&path)).await;
            let value: u64 = shown["display_name"].as_str().unwrap().parse().unwrap();
            assert!(value >= floor, "{org}: acknowledged {floor} before the snapshot, has {value}");
        }
    });
}

#[test]
fn the_old_and_the_restored_cluster_reject_each_other_and_log_the_remedy() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let mut cluster = Cluster::start(3).await;
        let any = cluster.any();
        any.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let file = folder.path().join("a.snapshot");
        let url = cluster.nodes[0].url();
        assert_eq!(run(&["snapshot", "save", text(&file), "--url", &url]).code, 0);
        let old_id = any.read("/cluster").await["cluster_id"].clone();
        // A restored node replaces the third node, with the same addresses, token and peers.
        cluster.nodes[2].stop();
        let data = folder.path().join("restored");
        let created = run(&["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
        assert_eq!(created.code, 0, "{created:?}");
        let old_data = cluster.nodes[2].data.clone();
        cluster.nodes[2].set("PEAT_GATEWAY_DATA_DIR", text(&data));
        cluster.nodes[2].start();
        let old = Api::new(vec![url, cluster.nodes[1].url()]);
        let new = cluster.api(2);
        let logs: Vec<_> = cluster.nodes.iter().map(|node| node.log.clone()).collect();
        let wait_log = |positions: std::ops::Range<usize>, what: &'static str| {
            let logs = logs[positions].to_vec();
            async move {
                wait_for(what, TIMEOUT, || async {
                    let texts = logs.iter().map(|log| std::fs::read_to_string(log).expect("a log"));
                    let all = texts.collect::<String>();
                    let line = all.lines().find(|line| line.contains(what)).map(str::to_owned);
                    line.ok_or("not logged yet")
                })
                .await
            }
        };
        // One of the first two nodes leads the old cluster and calls the third member's address.
        for line in [
            wait_log(0..2, "belongs to another cluster and rejects").await,
            wait_log(2..3, "rejected a call from a node of another cluster").await,
        ] {
            assert!(line.contains("peat-gateway cluster join"), "{line}");
            assert!(line.contains(old_id.as_str().expect("an id")), "{line}");
        }
        // Both clusters accept writes, and neither sees the other's.
        old.create("/orgs", &json!({ "org_id": "old", "display_name": "Old" })).await;
        wait_for("the restored node", TIMEOUT, || new.get_json("/cluster/settings")).await;
        new.create("/orgs", &json!({ "org_id": "new", "display_name": "New" })).await;
        let ids = |shown: Value| -> Vec<String> {
            let orgs = shown.as_array().expect("a list").clone();
            orgs.iter().map(|org| org["org_id"].as_str().expect("an id").to_owned()).collect()
        };
        assert_eq!(ids(old.read("/orgs").await), ["acme", "old"]);
        assert_eq!(ids(new.read("/orgs").await), ["acme", "new"]);
        let shown = new.read("/cluster").await;
        assert_ne!(shown["cluster_id"], old_id);
        assert_eq!(shown["nodes"].as_array().map(Vec::len), Some(1));
        // The original data directory still belongs to the old cluster, so the node rejoins it.
        cluster.nodes[2].stop();
        cluster.nodes[2].set("PEAT_GATEWAY_DATA_DIR", text(&old_data));
        cluster.nodes[2].start();
        wait_for("the old node to be back", TIMEOUT, || async {
            let orgs = cluster.api(2).get_json("/orgs").await?;
            if ids(orgs) == ["acme", "old"] { Ok(()) } else { Err("not yet".to_owned()) }
        })
        .await;
    });
}

#[test]
fn two_of_three_disks_are_lost_and_the_third_is_recovered_as_a_new_cluster() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let mut load = Load::start(&cluster.any(), 4).await;
        wait_for("some load", TIMEOUT, || async {
            match load.acknowledged() {
                count if count > 200 => Ok(()),
                count => Err(count),
            }
        })
        .await;
        let any = cluster.any();
        load.stop_writing().await;
        cluster.wait_equal().await;
        let old = any.read("/cluster").await;
        cluster.nodes.iter_mut().for_each(support::cluster::NodeProcess::kill);
        for lost in &cluster.nodes[..2] {
            std::fs::remove_dir_all(&lost.data).expect("the data is removed");
        }
        let data = cluster.nodes[2].data.clone();
        let recover = |more: &[&str]| {
            let arguments = ["cluster", "recover", "--data-dir", text(&data), "-o", "json"];
            run(&[&arguments, more].concat())
        };
        // The preview shows what recovery would do. Nothing changes until the data loss is accepted.
        let dry_run = recover(&["--keep-unconfirmed-entries"]);
        let survey: Value = serde_json::from_str(&dry_run.stdout).expect(&dry_run.stderr);
        assert_eq!(survey["cluster_id"], old["cluster_id"]);
        assert_eq!(survey["members"].as_array().map(Vec::len), Some(3));
        let stderr = dry_run.failed(4);
        let typed: String = survey["kept_hash"].as_str().unwrap().chars().take(12).collect();
        assert!(stderr.contains(&format!("--i-accept-data-loss={typed}")), "{stderr}");
        let wrong = recover(&["--keep-unconfirmed-entries", "--i-accept-data-loss=0123456789ab"]);
        assert!(wrong.failed(4).contains("state hash"));
        let accept = format!("--i-accept-data-loss={typed}");
        let created = recover(&["--keep-unconfirmed-entries", &accept]).json();
        assert_ne!(created["cluster_id"], old["cluster_id"]);

        cluster.nodes[2].start();
        let api = cluster.api(2);
        wait_for("the recovered node", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            if response.status == 200 { Ok(()) } else { Err(response.body) }
        })
        .await;
        load.check(&api).await;
        api.create("/orgs", &json!({ "org_id": "after", "display_name": "After" })).await;
        let shown = api.read("/cluster").await;
        assert_eq!(shown["cluster_id"], created["cluster_id"]);
        // A node must not start on the directory that recovery retired.
        let retired = created["retired"].as_str().expect("the retired directory");
        let mut stale = one_node_on(Path::new(retired));
        stale.start_all();
        let status = stale.nodes[0].wait_exit(TIMEOUT).await;
        assert_eq!(status.code(), Some(1), "{}", stale.nodes[0].log_tail());
        let log = stale.nodes[0].log_tail();
        assert!(log.contains("must never run again"), "{log}");
        load.stop().await;
    });
}
