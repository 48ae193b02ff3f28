//! The outbound policy, and topics on brokers that organizations share.

use std::io::ErrorKind;
use std::net::{TcpListener, UdpSocket};
use std::time::Duration;

use serde_json::{Value, json};

use super::{call, text, token};
use crate::support::api::ApiResponse;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{self, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const SETTING: &str = "PEAT_OUTBOUND_ALLOW";
const FIELD: &str = "PATCH /orgs/acme/formations/field";
const SINKS: &str = "POST /orgs/acme/sinks";

/// One node with the organizations `acme` and `zenith`, each with the formation `field`.
struct Platform(Cluster);

impl Platform {
    async fn start(settings: &[(&str, &str)]) -> Self {
        let mut cluster = Cluster::prepare(1);
        settings.iter().for_each(|(name, value)| cluster.set(name, value));
        cluster.start_all();
        cluster.wait_ready().await;
        for org in ["acme", "zenith"] {
            cluster.any().create("/orgs", &json!({ "org_id": org, "display_name": org })).await;
            let formations = format!("/orgs/{org}/formations");
            cluster.any().create(&formations, &json!({ "app_id": "field" })).await;
        }
        Self(cluster)
    }

    /// Sends a request, and checks the status and that the body contains `words`.
    async fn expect(
        &self,
        token: &str,
        request: &str,
        body: Value,
        status: u16,
        words: &str,
    ) -> ApiResponse {
        let response = call(&self.0.nodes[0].url(), token, request, &body.to_string()).await;
        let is_expected = response.status == status && response.body.contains(words);
        assert!(is_expected, "{request} {body}: expected {status} {words}, got {response:?}");
        response
    }

    async fn wait_not_dialed(&self) {
        wait_for("the denied peer to be reported", TIMEOUT, || async {
            let report = self.0.any().get_json("/completeness").await?.to_string();
            if report.contains(SETTING) { Ok(()) } else { Err(report) }
        })
        .await;
    }
}

fn udp_listener() -> (UdpSocket, u16) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.set_nonblocking(true).expect("a non-blocking socket");
    let port = socket.local_addr().expect("its address").port();
    (socket, port)
}

fn has_received(socket: &UdpSocket) -> bool {
    socket.recv(&mut [0; 2048]).is_ok()
}

#[test]
fn tenants_reach_neither_the_gateways_machine_nor_each_others_topics_by_default() {
    support::runtime().block_on(async {
        let broker = ports::free();
        let platform =
            Platform::start(&[("PEAT_CDC_KAFKA_BROKERS", &format!("127.0.0.1:{broker}"))]).await;
        let admin = platform.0.any();
        let operator = token(&admin, "org-operator", Some("acme"), None).await;
        let (socket, port) = udp_listener();
        let peers = |host: &str| json!({ "static_peers": [format!("unit@{host}:{port}")] });
        for host in ["127.0.0.1", "LocalHost.", "[::ffff:127.0.0.1]", "0.0.0.0"] {
            platform.expect(&operator, FIELD, peers(host), 403, "sink:reach-inside").await;
        }
        // Only the resolver understands this notation.
        platform.expect(&operator, FIELD, peers("127.1"), 200, "").await;
        platform.wait_not_dialed().await;
        assert!(!has_received(&socket));
        platform.expect(ADMIN_TOKEN, FIELD, peers("127.0.0.1"), 200, "").await;
        platform.expect(&operator, FIELD, peers("127.0.0.1"), 200, "").await;
        wait_for("the gateway to dial", TIMEOUT, || async {
            has_received(&socket).then_some(()).ok_or("nothing")
        })
        .await;

        let integrator = token(&admin, "integrator", Some("acme"), None).await;
        let kafka = |topic: &str| json!({ "sink_type": { "Kafka": { "topic": topic } } });
        let redis = json!({ "sink_type": Kind::Redis.sink_type(broker) });
        let mqtt = |prefix: &str| {
            let topic = format!("{prefix}/{{app_id}}/{{document_id}}");
            json!({ "sink_type": { "Mqtt": { "url": Kind::Mqtt.address(broker), "topic": topic } } })
        };
        for sink in [kafka("changes"), kafka("peat.{app_id}"), redis.clone(), mqtt("{org_id}")] {
            admin.create("/orgs/zenith/sinks", &sink).await;
        }
        let own = platform.expect(&integrator, SINKS, kafka("acme.{app_id}"), 201, "").await;
        let update = format!("PATCH /orgs/acme/sinks/{}", text(&own.json()["sink_id"]));
        let alias = json!({ "topic": "changes", "brokers": format!("localhost:{broker}") });
        let taken = ["changes", "{app_id}", "peat.field", "zenith.unused"].map(kafka);
        let aliased = json!({ "sink_type": { "Kafka": alias } });
        for sink in taken.into_iter().chain([aliased, redis, mqtt("zenith"), mqtt("z{collection}")]) {
            for request in [SINKS, "POST /orgs/acme/sinks/test", &update] {
                platform.expect(&integrator, request, sink.clone(), 403, "destination_taken").await;
            }
        }
        platform.expect(&integrator, SINKS, mqtt("{org_id}"), 201, "").await;
        let elsewhere =
            json!({ "topic": "changes", "brokers": format!("127.0.0.1:{}", ports::free()) });
        platform
            .expect(&integrator, SINKS, json!({ "sink_type": { "Kafka": elsewhere } }), 201, "")
            .await;
        // Once the platform has shared a topic, the organization can save it again.
        platform.expect(ADMIN_TOKEN, &update, kafka("changes"), 200, "").await;
        platform.expect(&integrator, &update, kafka("changes"), 200, "").await;
    });
}

/// Returns the body of one sink of each kind that connects to a server.
fn sinks_at(host: &str, port: u16) -> Vec<Value> {
    let brokers = [Kind::Kafka, Kind::Nats, Kind::Redis, Kind::Mqtt, Kind::Postgres];
    let webhook = json!({ "Webhook": { "url": format!("http://127.0.0.1:{port}/") } });
    let at_host = |sink: Value| {
        let body = json!({ "sink_type": sink }).to_string().replace("127.0.0.1", host);
        serde_json::from_str(&body).expect("JSON")
    };
    brokers.map(|kind| kind.sink_type(port)).into_iter().chain([webhook]).map(at_host).collect()
}

fn provider_at(host: &str, port: u16) -> Value {
    let id = host.replace('.', "-");
    let issuer = format!("https://{host}:{port}");
    json!({ "idp_id": id, "issuer_url": issuer, "client_id": "gateway" })
}

#[test]
fn list_covers_providers_every_kind_of_sink_test_events_and_static_peers() {
    support::runtime().block_on(async {
        let (mut platform, kafka) = tokio::join!(
            Platform::start(&[("PEAT_IDP_ALLOW_PRIVATE", "true")]),
            Server::prepare(Kind::Kafka).started("")
        );
        let admin = platform.0.any();
        let unlisted = TcpListener::bind("127.0.0.1:0").unwrap();
        unlisted.set_nonblocking(true).unwrap();
        let port = unlisted.local_addr().unwrap().port();
        let (socket, peer_port) = udp_listener();
        let peers = |name| json!({ "static_peers": [format!("{name}@127.0.0.1:{peer_port}")] });
        admin.patch("/orgs/acme", &json!({ "quotas": { "max_cdc_sinks": 20 } })).await;
        let mut saved = Vec::new();
        for sink in sinks_at("127.0.0.1", port) {
            saved.push(text(&admin.create("/orgs/acme/sinks", &sink).await["sink_id"]));
        }
        admin.create("/orgs/acme/idps", &provider_at("localhost", port)).await;
        platform.expect(ADMIN_TOKEN, FIELD, peers("saved"), 200, "").await;

        platform.0.nodes[0].kill();
        while has_received(&socket) || unlisted.accept().is_ok() {}
        let broker = kafka.as_ref().map_or(1, |kafka| kafka.port);
        let list = format!("127.0.0.2, zenith=127.0.0.1:{broker}, localhost:{broker}");
        platform.0.set(SETTING, &list);
        platform.0.start_all();
        platform.0.wait_ready().await;

        let denied = async |request: &str, body: Value, status: u16| {
            platform.expect(ADMIN_TOKEN, request, body, status, SETTING).await;
        };
        for sink in saved {
            denied(&format!("POST /orgs/acme/sinks/{sink}/test"), json!({}), 200).await;
        }
        for sink in [sinks_at("127.0.0.1", port), sinks_at("localhost", port)].concat() {
            denied(SINKS, sink, 400).await;
        }
        // Kafka, NATS, Redis and MQTT pass this notation to the resolver, so it is denied only on connecting.
        for sink in sinks_at("127.1", port).into_iter().take(4) {
            denied("POST /orgs/acme/sinks/test", sink, 200).await;
        }
        denied("POST /orgs/acme/idps", provider_at("127.0.0.1", port), 400).await;
        let url = platform.0.nodes[0].url();
        let check = call(&url, ADMIN_TOKEN, "POST /orgs/acme/idps/localhost/check", "{}").await;
        assert!(check.body.contains(SETTING), "{check:?}");
        denied(FIELD, peers("new"), 400).await;
        platform.wait_not_dialed().await;
        assert!(!has_received(&socket));
        assert_eq!(unlisted.accept().unwrap_err().kind(), ErrorKind::WouldBlock);

        listed_webhook_gets_events(&platform).await;
        if kafka.is_some() {
            advertised_broker_must_be_listed_too(&platform, broker).await;
        }
    });
}

async fn listed_webhook_gets_events(platform: &Platform) {
    let receiver = Receiver::start_at("127.0.0.2").await;
    let sink = json!({ "sink_type": { "Webhook": { "url": receiver.url } } });
    let sink = platform.0.any().create("/orgs/zenith/sinks", &sink).await;
    receiver.trust(&text(&sink["signing_secret"]));
    let request = format!("POST /orgs/zenith/sinks/{}/test", text(&sink["sink_id"]));
    platform.expect(ADMIN_TOKEN, &request, json!({}), 200, r#""delivered":true"#).await;
}

/// Both organizations may reach the broker by name, but only `zenith` at the address that it advertises.
async fn advertised_broker_must_be_listed_too(platform: &Platform, port: u16) {
    let sink = json!({ "topic": "changes", "brokers": format!("localhost:{port}") });
    let sink = json!({ "sink_type": { "Kafka": sink } }).to_string();
    let url = platform.0.nodes[0].url();
    let denial = format!("does not allow 127.0.0.1:{port}");
    for (org, expected) in [("zenith", r#""delivered":true"#), ("acme", &denial)] {
        let request = format!("POST /orgs/{org}/sinks/test");
        // The broker may still be creating the topic.
        wait_for(expected, TIMEOUT, || async {
            let sent = call(&url, ADMIN_TOKEN, &request, &sink).await.body;
            if sent.contains(expected) { Ok(()) } else { Err(sent) }
        })
        .await;
    }
}
