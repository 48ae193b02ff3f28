//! NATS servers that limit streams, or that start with TLS.

use serde_json::json;

use super::{TIMEOUT, run_scenario};
use crate::support::certificates::TestCa;
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::key_servers::program;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{self, wait_for};

#[test]
fn a_short_duplicate_window_is_reported_and_a_rejection_has_its_code_and_remedy() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let settings = "jetstream { limits { duplicate_window: 30s } }";
        let Some(nats) = Server::prepare(Kind::Nats).started(settings).await else { return };
        for (replicas, expected) in [
            ("3", "(JetStream error 10074); lower the stream's number of replicas"),
            ("1", "drops duplicates for only 30 s"),
        ] {
            let mut cluster = Cluster::prepare(1);
            cluster.set("PEAT_INGRESS_NATS_URL", &Kind::Nats.address(nats.port));
            cluster.set("PEAT_INGRESS_STREAM_REPLICAS", replicas);
            cluster.start_all();
            cluster.wait_ready().await;
            let api = cluster.any();
            api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
            wait_for(expected, TIMEOUT, || async {
                let status = api.get_json("/orgs/acme/ingress").await?.to_string();
                if status.contains(expected) { Ok(()) } else { Err(status) }
            })
            .await;
        }
    });
}

#[test]
fn a_sink_works_within_the_limits_of_its_server_or_names_them() {
    run_scenario(1, async |fixture| {
        let settings = "jetstream { limits { duplicate_window: 30s } }
            accounts { A { jetstream { max_streams: 1 }, users = [{ user: a, password: a }] } }
            no_auth_user: a";
        let Some(nats) = Server::prepare(Kind::Nats).started(settings).await else { return };
        let sink = fixture.create(json!({ "sink_type": Kind::Nats.sink_type(nats.port) })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        fixture.wait_warnings(&sink, &["drops duplicates for only 30 s"]).await;
        let second = fixture
            .create(json!({ "sink_type": Kind::Nats.sink_type_in(nats.port, "more") }))
            .await;
        let reason = text(&fixture.wait_state(&second, "waiting").await, "reason");
        assert!(reason.contains("(JetStream error 10027); raise the account's"), "{reason}");
    });
}

#[test]
fn a_sink_follows_a_server_that_turns_handshake_first_on() {
    run_scenario(1, async |fixture| {
        let Some(binary) = program("nats", "NATS with handshake_first") else { return };
        let authority = TestCa::new("nats");
        let own = authority.sign(2100);
        let server = Server::prepare(Kind::Nats);
        std::os::unix::fs::symlink(binary, server.directory().join("nats-server")).unwrap();
        server.write("own.pem", &(own.key + &own.cert));
        let settings = |is_first: bool| {
            format!("tls {{ cert_file: own.pem, key_file: own.pem, handshake_first: {is_first} }}")
        };
        let Some(mut server) = server.started(&settings(false)).await else { return };
        let port = server.port;
        let create = |ca: &str| {
            let ca = fixture.file("ca.pem", ca);
            fixture.sink(&format!(
                "create --nats cdc --nats-url tls://localhost:{port} --server-ca {ca} --test"
            ))
        };
        let sink = text(&create(&authority.pem).json(), "sink_id");
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;

        server.write("settings", &settings(true));
        server.restart().await;
        fixture.write(3, 2);
        fixture.wait_cursor(&sink, 6, 0).await;
        assert_eq!(fixture.sink(&format!("test {sink}")).json()["delivered"], true);
        fixture.sink(&format!("delete {sink}")).failed(0);
        assert!(create(&TestCa::new("another").pem).stderr.contains("invalid peer certificate"));
        let plain =
            fixture.sink(&format!("create --nats cdc --nats-url nats://localhost:{port} --test"));
        assert!(plain.stderr.contains("use tls:// if the server has handshake_first"), "{plain:?}");
    });
}
