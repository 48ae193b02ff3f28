//! Commands take effect once and in order while leaders are killed and NATS redelivers, over mutual TLS.

use async_nats::jetstream::consumer::push;
use async_nats::jetstream::stream::Config;
use async_nats::{Client, ConnectOptions, jetstream};
use serde_json::json;

use super::{STREAM, TIMEOUT, audited, create_organization, next, publish, wait_for_text};
use crate::support::certificates::TestCa;
use crate::support::cli::text;
use crate::support::cluster::Cluster;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{ports, runtime, wait_for};

const PASSWORD: &str = "c4nary-password";
/// The number of times that a formation is created and destroyed per killed leader.
const CYCLES: usize = 8;

#[test]
fn commands_take_effect_once_while_leaders_are_killed() {
    runtime().block_on(async {
        let Some((server, mut cluster, nats)) = Box::pin(start()).await else { return };
        let api = cluster.any();
        for org in ["acme", "stuck"] {
            create_organization(&api, &nats, org).await;
        }
        // This command backs off for the rest of the test.
        publish(&nats, "stuck._org.ctl.formations.suspend", &json!({ "app_id": "none" })).await;

        // Repeating, skipping or reordering any of these commands would make one fail.
        let mut results = nats.subscribe("acme._org.result.>").await.expect("a subscription");
        let payload = json!({ "app_id": "field", "enrollment_policy": "Open" });
        let mut expected = Vec::new();
        for _ in 0..2 {
            let leader = cluster.leader().await;
            for _ in 0..CYCLES {
                publish(&nats, "acme._org.ctl.formations.create", &payload).await;
                publish(&nats, "acme._org.ctl.formations.destroy", &payload).await;
                expected.extend(["create_formation done", "delete_formation done"]);
            }
            cluster.nodes[leader].kill();
            cluster.nodes[leader].start();
            wait_for("all commands", TIMEOUT, || async {
                let entries = audited(&api, "acme").await;
                if entries.len() >= expected.len() { Ok(()) } else { Err(entries) }
            })
            .await;
        }
        // Results are published at least once.
        let mut ids = std::collections::BTreeSet::new();
        while ids.len() < expected.len() {
            let result = next(&mut results).await;
            assert_eq!(result["status"], "done", "{result}");
            ids.insert(result["id"].as_u64());
        }

        // This stream keeps acknowledged messages, so a new consumer delivers all of them again.
        let streams = jetstream::new(nats.clone());
        streams.delete_consumer_from_stream("peat-gw-acme", STREAM).await.expect("the consumer");
        let last = json!({ "app_id": "last", "enrollment_policy": "Open" });
        publish(&nats, "acme._org.ctl.formations.create", &last).await;
        api.read("/orgs/acme/formations/last").await;
        expected.push("create_formation done");
        assert_eq!(audited(&api, "acme").await, expected);
        assert_eq!(api.read("/orgs/stuck/ingress").await["queued"], 1);

        Box::pin(the_default_role_cannot_destroy(&mut cluster, &nats)).await;
        for node in &cluster.nodes {
            assert!(!std::fs::read_to_string(&node.log).expect("the log").contains(PASSWORD));
        }
        drop(server);
    });
}

async fn the_default_role_cannot_destroy(cluster: &mut Cluster, nats: &Client) {
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    publish(nats, "acme._org.ctl.formations.destroy", &json!({ "app_id": "last" })).await;
    cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_INGRESS_ROLE"));
    cluster.start_all();
    let api = cluster.any();
    wait_for_text(
        &api,
        "/orgs/acme/ingress/dead-letters",
        "lacks the permission formation:delete",
        true,
    )
    .await;
    api.read("/orgs/acme/formations/last").await;
    assert_eq!(audited(&api, "acme").await.last().expect("an entry"), "refused forbidden");
}

/// Starts a protected server with the stream and the consumer of the single-node gateway, and a cluster.
async fn start() -> Option<(Server, Cluster, Client)> {
    let server = Server::prepare(Kind::Nats);
    let authority = TestCa::new("nats");
    let own = authority.sign(2100);
    server.write("ca.pem", &authority.pem);
    server.write("cert.pem", &own.cert);
    server.write("key.pem", &own.key);
    server.write("password", &format!("{PASSWORD}\r\n"));
    let settings = format!(
        "tls {{ cert_file: cert.pem, key_file: key.pem, ca_file: ca.pem, verify: true }}
         authorization {{ user: peat, password: \"{PASSWORD}\" }}"
    );
    let server = server.started(&settings).await?;
    let url = format!("tls://127.0.0.1:{}", server.port);
    let file = |name| server.directory().join(name);
    peat_gateway_crypto::tls::install_provider();
    let options = ConnectOptions::with_user_and_password("peat".to_owned(), PASSWORD.to_owned())
        .add_root_certificates(file("ca.pem"))
        .add_client_certificate(file("cert.pem"), file("key.pem"));
    let nats = options.connect(&url).await.expect("nats-server responds");
    let subjects = vec!["acme.*.ctl.>".to_owned()];
    let config = Config { name: STREAM.to_owned(), subjects, ..Config::default() };
    let stream = jetstream::new(nats.clone()).create_stream(config).await.expect("a stream");
    let consumer = push::Config {
        durable_name: Some("peat-gw-acme".to_owned()),
        deliver_subject: "_DELIVER.peat-gw.acme".to_owned(),
        filter_subject: "acme.*.ctl.>".to_owned(),
        ..push::Config::default()
    };
    stream.create_consumer(consumer).await.expect("a consumer");

    let mut cluster = Cluster::prepare(3);
    cluster.set("PEAT_INGRESS_NATS_URL", &format!("tls://127.0.0.1:{}, {url}", ports::free()));
    cluster.set("PEAT_INGRESS_NATS_USER", "peat");
    cluster.set("PEAT_INGRESS_ROLE", "org-admin");
    cluster.set("PEAT_INGRESS_MAX_DELIVER", "100");
    for (variable, name) in
        [("PASSWORD_FILE", "password"), ("CA", "ca.pem"), ("CERT", "cert.pem"), ("KEY", "key.pem")]
    {
        cluster.set(&format!("PEAT_INGRESS_NATS_{variable}"), text(&file(name)));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    Some((server, cluster, nats))
}
