//! A sink and the ingress reach JetStream through a leaf node, in an account that requires a limit on each stream.

use async_nats::jetstream;
use peat_gateway_mesh::node::Pacing;
use serde_json::json;

use super::{TIMEOUT, run_paced};
use crate::support::sink_servers::{Kind, Server};
use crate::support::{runtime, wait_for};

#[test]
fn streams_are_created_in_the_domain_with_the_required_limit() {
    let hub = Server::prepare(Kind::Nats);
    let leaf = Server::prepare(Kind::Nats);
    let link = format!("127.0.0.1:{}", hub.second_port);
    let hub_settings = format!(
        "server_name: hub\njetstream {{ domain: hub }}\nleafnodes {{ listen: {link} }}\nno_auth_user: peat
         accounts {{ A {{ jetstream {{ max_bytes_required: true }}, users: [{{ user: peat, password: pw }}] }} }}"
    );
    let leaf_settings = format!(
        "server_name: leaf\njetstream {{ domain: leaf }}\nleafnodes {{ remotes: [{{ url: \"nats://peat:pw@{link}\" }}] }}"
    );
    let started = runtime().block_on(async {
        hub.started(&hub_settings).await.zip(leaf.started(&leaf_settings).await)
    });
    let Some((hub, leaf)) = started else { return };
    let url = Kind::Nats.address(leaf.port);
    let ingress = format!("{url}?domain=hub&max_bytes=2000000");
    run_paced(1, Pacing::Stock, &[("PEAT_INGRESS_NATS_URL", &ingress)], async |fixture| {
        let sink = &fixture.create_with(&format!("--nats peat --nats-url {url} --domain hub"));
        fixture.write(3, 1);
        fixture
            .until(sink, "status", |status| status["reason"].to_string().contains("max_bytes"))
            .await;
        fixture.sink(&format!("update {sink} --max-bytes 4MiB")).json();
        fixture.wait_cursor(sink, 3, 0).await;
        assert_eq!(hub.events().await.len(), 3);
        assert_eq!(fixture.sink(&format!("verify {sink}")).json()["comparison"]["equal"], 3);

        let context = jetstream::new(
            async_nats::connect(Kind::Nats.address(hub.port)).await.expect("the hub responds"),
        );
        let command = json!({ "app_id": "north", "enrollment_policy": "Open" }).to_string();
        wait_for("the ingress's stream", TIMEOUT, || async {
            let sent =
                context.publish("acme._org.ctl.formations.create", command.clone().into()).await;
            sent.expect("a connection").await
        })
        .await;
        wait_for("the command", TIMEOUT, || fixture.any.get_json("/orgs/acme/formations/north"))
            .await;
        for (name, limit) in [("peat-gw-cdc-acme-peat", 4 << 20), ("peat-gw-ctl", 2_000_000)] {
            assert_eq!(
                context.get_stream(name).await.expect("the stream").cached_info().config.max_bytes,
                limit
            );
        }
    });
}

#[test]
fn only_the_acknowledgment_of_the_sinks_own_domain_counts() {
    let hub = Server::prepare(Kind::Nats);
    let leaf = Server::prepare(Kind::Nats);
    let link = format!("127.0.0.1:{}", hub.second_port);
    let hub_settings =
        format!("server_name: hub\njetstream {{ domain: hub }}\nleafnodes {{ listen: {link} }}");
    let leaf_settings = format!(
        "server_name: leaf\njetstream {{ domain: leaf }}\nleafnodes {{ remotes: [{{ url: \"nats://{link}\" }}] }}"
    );
    let started = runtime().block_on(async {
        hub.started(&hub_settings).await.zip(leaf.started(&leaf_settings).await)
    });
    let Some((mut hub, leaf)) = started else { return };
    run_paced(1, Pacing::Stock, &[], async |fixture| {
        let sink = &fixture
            .create_with(&format!("--nats peat --nats-url {}", Kind::Nats.address(leaf.port)));
        fixture.write(10, 1);
        fixture.wait_cursor(sink, 10, 0).await;
        fixture.change(sink, "--domain hub").await;
        fixture.write(10, 2);
        fixture.wait_warnings(sink, &["another JetStream domain, \"leaf\""]).await;
        fixture.wait_cursor(sink, 20, 0).await;

        // The leaf keeps acknowledging.
        hub.kill();
        fixture.write(10, 3);
        fixture
            .until(sink, "status", |status| {
                status["state"] == "waiting" && status["behind_events"] == 10
            })
            .await;
        hub.restart().await;
        fixture.wait_cursor(sink, 30, 0).await;
        let status = fixture.wait_state(sink, "running").await;
        assert_eq!(
            (hub.events().await.len(), status["repairs"].as_array().map(Vec::len)),
            (30, Some(1))
        );
    });
}
