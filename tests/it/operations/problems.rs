//! "What needs attention?" has one answer, whoever asks.

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::webhooks::{received, receiver, site};
use crate::support::certificates::{CA, CERT, TestCa};
use crate::support::cluster::Cluster;
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::webhook::Receiver;
use crate::support::{self, previous, wait_for};

/// The public key of RFC 8032's first test vector.
const KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

fn of_kind<'p>(problems: &'p Value, kind: &str) -> Option<&'p Value> {
    problems.as_array()?.iter().find(|one| one["kind"] == kind)
}

/// Adds an expired certificate to the CA bundle of all nodes.
fn add_expired_ca(site: &Site) {
    TestCa::new("old").sign(2020).write(&site.operator.folder);
    site.operator.run(&format!("cat {CERT} >> {}", site.cluster.directory().join(CA).display()));
}

/// Waits until a notifier has a problem of this kind in `raised` or `resolved`, and returns it.
async fn notified(notifier: &Receiver, list: &str, kind: &str) -> Value {
    let find = |all: &[Value]| all.iter().find_map(|one| of_kind(&one[list], kind).cloned());
    find(&received(notifier, &format!("{kind} in {list}"), |all| find(all).is_some()).await)
        .expect("it was found")
}

#[test]
fn what_expires_or_waits_is_in_the_list_the_metrics_and_the_notifiers() {
    run(async || {
        let site = site(1).await;
        let notifier = receiver(&site, "notifier set ops --platform --delay 0s").await;
        // A credential is a problem only in the last quarter of its life. These quarters adjoin, so a slow node sees one.
        site.operator.run(&format!(
            "peat-gateway formation update field --policy strict --org acme
             peat-gateway enrollment request drone --formation field --key-file drone.key --org acme || true
             for life in 24s 32s 42s 56s 74s 98s 130s; do
                 peat-gateway api-token create for-$life --role org-operator --valid-for $life --org acme
                 peat-gateway formation create for-$life --org acme
                 peat-gateway certificate issue mast --formation for-$life --valid-for $life --public-key {KEY} --org acme
             done
             peat-gateway formation settings field certificate_warning_ms=0 --org acme
             peat-gateway certificate issue quiet --formation field --valid-for 16s --public-key {KEY} --org acme"
        ));
        add_expired_ca(&site);

        let api = site.cluster.any();
        for kind in ["pending_enrollments", "tls_expiry", "token_expiry", "certificate_expiry"] {
            let sent = notified(&notifier, "raised", kind).await;
            assert!(sent["link"].as_str().unwrap().contains("/_/"), "{sent}");
            let listed = wait_for(kind, TIMEOUT, || async {
                let all = api.get_json("/problems").await?;
                let metrics = api.get("/metrics").await?.body;
                let series = format!("peat_problems{{kind=\"{kind}\"}} ");
                let is_counted = metrics
                    .lines()
                    .any(|line| line.strip_prefix(&series).is_some_and(|count| count != "0"));
                of_kind(&all, kind).filter(|_| is_counted).cloned().ok_or_else(|| all.to_string())
            })
            .await;
            let has = |name: &&str| listed[name].as_str() > Some("");
            assert!(
                ["cause", "remedy", "link"].iter().all(has) && listed["since"].as_u64() > Some(0),
                "{listed}"
            );
        }
        for kind in ["token_expiry", "certificate_expiry"] {
            assert_eq!(notified(&notifier, "resolved", kind).await["ending"], "expired");
        }
        assert!(!json!(notifier.events()).to_string().contains("quiet"));
    });
}

#[test]
fn a_problem_that_is_only_muted_or_paused_is_not_called_resolved() {
    run(async || {
        let site = site(1).await;
        let chat = receiver(&site, "notifier set chat --org acme --format slack --delay 0s").await;
        let posted = async |words: &str| {
            let find =
                |all: &[Value]| all.iter().map(Value::to_string).find(|text| text.contains(words));
            find(&received(&chat, words, |all| find(all).is_some()).await).unwrap()
        };
        let sink = receiver(&site, "sink create --name billing --attempts-max 1 --org acme").await;
        sink.fail(Some(StatusCode::UNPROCESSABLE_ENTITY));
        site.json("device expect field --every 10s");
        let mut truck = site.join("truck", "");
        site.receives(&mut truck, "orders:1").await;
        truck.switch_off();

        assert!(posted("sink billing").await.contains("/_/orgs/acme/sinks/"));
        site.json("sink pause billing");
        posted("(paused): sink billing").await;
        posted("truck in formation field is silent").await;
        site.json("device mute field --device truck --for 8h");
        posted("(muted): truck").await;
        for message in chat.events() {
            let (_, rest) =
                message["text"].as_str().unwrap().split_once("Resolved").unwrap_or_default();
            let resolved = rest.split("Ended without a fix").next().unwrap();
            assert!(!resolved.contains("truck") && !resolved.contains("billing"), "{message}");
        }
    });
}

#[test]
fn a_dead_node_and_a_shared_ca_are_one_problem_each_that_tenants_do_not_see() {
    run(async || {
        let mut site = site(3).await;
        let viewer = site.json("api-token create viewer --role org-viewer")["secret"].clone();
        add_expired_ca(&site);
        let api = site.cluster.any();
        wait_for("one entry for all nodes", TIMEOUT, || async {
            let all = api.get_json("/problems").await?.to_string();
            let is_merged =
                all.matches("tls_expiry").count() == 1 && all.contains("node-1, node-2, node-3");
            if is_merged { Ok(()) } else { Err(all) }
        })
        .await;
        let dead = (site.cluster.leader().await + 1) % 3;
        site.cluster.nodes[dead].kill();
        let listed = wait_for("the node", TIMEOUT, || {
            let output = site.cli("problems -o json");
            let listed = serde_json::from_str(&output.stdout).ok();
            std::future::ready(
                listed.filter(|all| of_kind(all, "node_down").is_some()).ok_or(output),
            )
        })
        .await;
        let of_node = listed
            .as_array()
            .unwrap()
            .iter()
            .filter(|one| one["node"] == format!("node-{}", dead + 1));
        assert_eq!(of_node.map(|one| one["critical"].clone()).collect::<Vec<_>>(), [true]);
        let own = site.cli(&format!("problems --token {} -o json", viewer.as_str().unwrap()));
        assert!(
            own.json().as_array().unwrap().iter().all(|one| one["org_id"] == "acme"),
            "{own:?}"
        );
    });
}

#[test]
fn remedy_says_what_to_do_however_many_devices_are_rejected() {
    run(async || {
        let site = site(1).await;
        site.export_credentials("field.env");
        site.json("formation update field --mesh-access certified --yes");
        let _devices = ["a", "b", "c", "d"].map(|name| site.with_credentials(name, "field.env"));
        let api = site.cluster.any();
        let listed = wait_for("all four devices", TIMEOUT, || async {
            let all = api.get_json("/problems").await?;
            let has_all = |one: &&Value| one["message"].to_string().contains("1 more");
            of_kind(&all, "mesh").filter(has_all).cloned().ok_or_else(|| all.to_string())
        })
        .await;
        let [cause, remedy] = ["cause", "remedy"].map(|name| listed[name].as_str().unwrap());
        assert!(cause.contains("1 more (no certificate"), "{listed}");
        assert!(remedy.starts_with("enroll the device"), "{listed}");
        assert_eq!(listed["message"], format!("{cause}; {remedy}"));
    });
}

#[test]
fn previous_build_and_this_one_list_each_others_problems() {
    let Ok(old) =
        previous::binary().map_err(|why| support::not_run("problems of two builds", &why))
    else {
        return;
    };
    run(async || {
        // A cluster of new builds would start at a version that the old one can't join.
        let mut cluster = Cluster::prepare(3);
        cluster.nodes[1].binary = old;
        let site = Site::start_prepared(cluster, Vec::new()).await;
        add_expired_ca(&site);
        for node in 0..3 {
            let api = site.cluster.api(node);
            let listed = wait_for("one entry for all nodes", TIMEOUT, || async {
                let all = api.get_json("/problems").await?;
                let is_merged =
                    |one: &&Value| one["title"].to_string().contains("node-1, node-2, node-3");
                of_kind(&all, "tls_expiry")
                    .filter(is_merged)
                    .cloned()
                    .ok_or_else(|| all.to_string())
            })
            .await;
            assert_eq!(listed["subject"], "peer CA");
            assert!(
                listed["cause"].to_string().contains("peer CA certificate expired"),
                "{listed}"
            );
            let renewal =
                if node == 1 { "" } else { "renew it with `peat-gateway prepare --from`, or " };
            assert_eq!(
                listed["remedy"],
                format!("{renewal}replace its files, which the node reloads")
            );
        }
    });
}
