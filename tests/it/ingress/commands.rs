//! The seven commands, their results and their dead letters, next to a sink on the same server.

use async_nats::{Client, HeaderMap, Request, jetstream};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::{
    STREAM, TIMEOUT, audited, create_organization, next, publish, wait_for_subject, wait_for_text,
};
use crate::support::api::Api;
use crate::support::cli;
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::runtime;
use crate::support::sink_servers::{Kind, Server};

const CANARY: &str = "c4nary-bearer-token";

struct Fixture {
    cluster: Cluster,
    api: Api,
    nats: Client,
}

#[test]
fn commands_take_effect_and_failed_ones_can_be_replayed() {
    runtime().block_on(async {
        let Some(mut server) = Server::prepare(Kind::Nats).started("").await else { return };
        let url = Kind::Nats.address(server.port);
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_INGRESS_NATS_URL", &url);
        cluster.set("PEAT_CDC_NATS_URL", &url);
        cluster.set("PEAT_INGRESS_ROLE", "org-admin");
        cluster.set("PEAT_INGRESS_MAX_DELIVER", "2");
        cluster.start_all();
        cluster.wait_ready().await;
        let nats = async_nats::connect(&url).await.expect("nats-server responds");
        let fixture = Fixture { api: cluster.any(), cluster, nats };
        for org in ["acme", "rival"] {
            create_organization(&fixture.api, &fixture.nats, org).await;
        }
        Box::pin(fixture.sinks_and_commands_stay_apart()).await;
        Box::pin(fixture.all_seven_commands_work()).await;
        Box::pin(fixture.results_reach_only_allowed_reply_subjects()).await;
        Box::pin(fixture.failed_commands_become_dead_letters()).await;
        Box::pin(fixture.an_unreadable_message_blocks_nothing(server.port)).await;
        Box::pin(fixture.a_new_stream_is_consumed_from_its_start()).await;
        let log = std::fs::read_to_string(&fixture.cluster.nodes[0].log).expect("the log");
        assert!(!log.contains(CANARY));

        server.kill();
        wait_for_text(&fixture.api, "/health", "not consuming commands", true).await;
        wait_for_text(&fixture.api, "/metrics", "peat_ingress_up 0", true).await;
        wait_for_text(&fixture.api, "/orgs/acme/ingress", "not connected to NATS", true).await;
        server.restart().await;
        wait_for_text(&fixture.api, "/health", "not consuming commands", false).await;
    });
}

impl Fixture {
    /// Sends a request that waits for a single reply.
    async fn request(&self, subject: &str, payload: Value) -> Value {
        let request = Request::new().payload(payload.to_string().into()).timeout(Some(TIMEOUT));
        let reply = self.nats.send_request(subject.to_owned(), request).await.expect("a reply");
        serde_json::from_slice(&reply.payload).expect("JSON")
    }

    async fn done(&self, subject: &str, payload: Value) -> Value {
        let result = self.request(subject, payload).await;
        assert_eq!(result["status"], "done", "{result}");
        result
    }

    async fn post(&self, path: &str, body: Value) -> (u16, Value) {
        let response = self.api.send(Method::POST, path, Some(&body), &[]).await;
        let response = response.expect("a response");
        (response.status, response.json())
    }

    fn run(&self, line: &str) -> Value {
        let url = self.cluster.nodes[0].url();
        let arguments = line.split(' ').chain(["--url", &url, "--output", "json"]);
        cli::run(&arguments.collect::<Vec<_>>()).json()
    }

    async fn sinks_and_commands_stay_apart(&self) {
        let sink = |prefix| json!({ "sink_type": { "Nats": { "subject_prefix": prefix } } });
        for prefix in ["_org", "_org.ctl", "field.ctl.peers", "field.req"] {
            let (status, problem) = self.post("/orgs/acme/sinks", sink(prefix)).await;
            assert!(status == 400 && problem.to_string().contains("reserved"), "{problem}");
        }
        let created = self.api.create("/orgs/acme/sinks", &sink("cdc")).await;
        let path = format!("/orgs/acme/sinks/{}/test", created["sink_id"].as_str().expect("an ID"));
        self.api.create(&path, &json!({})).await;
        let streams = jetstream::new(self.nats.clone());
        streams.get_stream("peat-gw-cdc-acme-cdc").await.expect("the sink's stream");
        // This formation's subjects belong to the sink's stream. That is reported, and affects no other formation.
        self.api.create("/orgs/acme/formations", &json!({ "app_id": "cdc" })).await;
        wait_for_text(
            &self.api,
            "/orgs/acme/ingress",
            "another stream captures acme.cdc.ctl.>",
            true,
        )
        .await;
        self.api.create("/orgs/acme/formations", &json!({ "app_id": "other" })).await;
        wait_for_subject(&self.nats, "acme.other.ctl.>").await;
        self.done("acme._org.req.formations.destroy", json!({ "app_id": "cdc" })).await;
        wait_for_text(&self.api, "/orgs/acme/ingress", "another stream", false).await;
    }

    async fn all_seven_commands_work(&self) {
        let field = "/orgs/acme/formations/field";
        let mut results = self.nats.subscribe("acme._org.result.>").await.expect("a subscription");
        // The second command is sent before its formation's subject is in the stream.
        for (subject, payload) in [
            (
                "acme._org.ctl.formations.create",
                json!({ "app_id": "field", "enrollment_policy": "Controlled" }),
            ),
            (
                "acme.field.ctl.peers.enroll.request",
                json!({ "peer_id": "a", "bearer_token": CANARY }),
            ),
        ] {
            self.nats.publish(subject, payload.to_string().into()).await.expect("a connection");
        }
        let created = next(&mut results).await;
        assert_eq!(
            created["result"]["mesh_id"],
            self.api.read(field).await["mesh_id"],
            "{created}"
        );
        let pending = next(&mut results).await;
        assert_eq!(pending["result"], json!({ "node_id": "a", "status": "pending" }), "{pending}");
        assert_eq!(pending["ignored_fields"], json!(["bearer_token"]));

        let listed = self.api.read(&format!("{field}/enrollments")).await;
        let approve = |key: &str| format!("{field}/enrollments/{key}/approve");
        let placeholder = listed[0]["public_key"].as_str().expect("a key");
        let (_, problem) = self.post(&approve(placeholder), json!({ "node_id": "a" })).await;
        assert_eq!(problem["code"], "key_required", "{problem}");
        let mut certificates = Vec::new();
        for node in ["a", "b"] {
            self.done("acme.field.req.peers.enroll.request", json!({ "peer_id": node })).await;
            let device = Device::new(node);
            let enroll = format!("{field}/enroll");
            assert_eq!(self.post(&enroll, device.request("acme/field", None)).await.0, 401);
            let path = approve(&device.public_key());
            let body = json!({ "node_id": node });
            certificates.push(self.api.create(&path, &body).await);
            assert_eq!(self.post(&enroll, device.request("acme/field", None)).await.0, 200);
        }
        assert_eq!(self.api.read(&format!("{field}/enrollments")).await, json!([]));

        self.done(
            "acme.field.req.peers.revoke.request",
            json!({ "peer_id": "a", "reason": "lost" }),
        )
        .await;
        let by_fingerprint = json!({ "certificate_id": certificates[1]["fingerprint"] });
        self.done("acme.field.req.certificates.revoke.request", by_fingerprint).await;
        for node in ["a", "b"] {
            assert_eq!(
                self.api.read(&format!("{field}/certificates/{node}")).await["revoked"],
                true
            );
        }

        #[cfg(feature = "oidc")]
        {
            let provider =
                json!({ "idp_id": "corp", "issuer_url": "https://idp.invalid", "client_id": "g" });
            let before = self.api.create("/orgs/acme/idps", &provider).await;
            let refreshed = self.done("acme._org.req.idp.claims.refresh", json!({})).await;
            assert_eq!(refreshed["result"]["providers"], 1);
            assert_ne!(self.api.read("/orgs/acme/idps/corp").await["revision"], before["revision"]);
        }

        self.done("acme._org.req.formations.suspend", json!({ "app_id": "field" })).await;
        assert_eq!(self.api.read(field).await["status"], "suspended");
        self.done("acme._org.req.formations.destroy", json!({ "app_id": "field" })).await;
        assert_eq!(self.api.get(field).await.expect("a response").status, 404);
        let entries = audited(&self.api, "acme").await;
        for action in
            ["create_formation", "request_enrollment", "revoke_certificate", "update_formation"]
        {
            assert!(entries.contains(&format!("{action} done")), "{entries:?}");
        }
        assert!(audited(&self.api, "rival").await.is_empty());
    }

    async fn results_reach_only_allowed_reply_subjects(&self) {
        let subject = "acme._org.ctl.formations.suspend";
        let payload = r#"{"app_id": "other"}"#;
        let mut foreign = self.nats.subscribe("rival.>").await.expect("a subscription");
        let mut headers = HeaderMap::new();
        headers.insert("Peat-Reply-To", "rival._org.ctl.formations.destroy");
        self.nats
            .publish_with_headers(subject, headers, payload.into())
            .await
            .expect("a connection");

        let inbox = self.nats.new_inbox();
        let mut replies = self.nats.subscribe(inbox.clone()).await.expect("a subscription");
        self.nats.publish_with_reply(subject, inbox, payload.into()).await.expect("a connection");
        let ack = next(&mut replies).await;
        let result = next(&mut replies).await;
        assert_eq!((&result["stream_sequence"], &result["status"]), (&ack["seq"], &json!("done")));

        self.nats.publish("rival.end", "0".into()).await.expect("a connection");
        assert_eq!(next(&mut foreign).await, 0, "the first result went to another organization");
    }

    async fn failed_commands_become_dead_letters(&self) {
        let mut results = self.nats.subscribe("*._org.result.>").await.expect("a subscription");
        publish(&self.nats, "acme._org.ctl.formations.suspend", &json!({ "app_id": "late" })).await;
        publish(&self.nats, "acme._org.ctl.formations.explode", &json!({ "token": CANARY })).await;
        publish(&self.nats, "acme._org.ctl.formations.create", &json!(CANARY)).await;
        let mut failed = Vec::new();
        for (code, attempts) in [("not_found", 2), ("unknown_command", 1), ("invalid_body", 0)] {
            let result = next(&mut results).await;
            assert_eq!(
                (&result["error"]["code"], &result["attempts"]),
                (&json!(code), &json!(attempts))
            );
            failed.push(result["id"].clone());
        }
        let listed = self.run("ingress dead-letters --org acme");
        let ids: Vec<_> =
            listed.as_array().expect("a list").iter().map(|one| one["id"].clone()).collect();
        assert!(ids == failed && !listed.to_string().contains(CANARY), "{listed}");
        assert_eq!(self.api.read("/orgs/rival/ingress/dead-letters").await, json!([]));
        assert_eq!(
            self.post("/orgs/rival/ingress/dead-letters/replay", json!({ "id": ids[0] })).await.0,
            404
        );
        assert_eq!(self.post("/orgs/acme/ingress/dead-letters/discard", json!({})).await.0, 400);
        wait_for_text(&self.api, "/health", "3 command(s) failed", true).await;

        self.api.create("/orgs/acme/formations", &json!({ "app_id": "late" })).await;
        self.run(&format!("ingress replay {} --org acme", ids[0]));
        let replayed = next(&mut results).await;
        assert_eq!(
            (&replayed["id"], &replayed["result"]["status"]),
            (&ids[0], &json!("suspended"))
        );
        assert_eq!(self.run("ingress discard --all --org acme")["letters"], 2);
        assert_eq!(self.run("ingress status --org acme")["dead_letters"], 0);

        let rule = Some(&json!({ "enabled": true }));
        let response = self.api.send(Method::PUT, "/orgs/acme/two-person-rule", rule, &[]).await;
        assert_eq!(response.expect("a response").status, 200);
        let denied =
            self.request("acme._org.req.formations.destroy", json!({ "app_id": "late" })).await;
        assert_eq!(denied["error"]["code"], "approval_required", "{denied}");
    }

    async fn an_unreadable_message_blocks_nothing(&self, port: u16) {
        // No client library sends a Latin-1 header, or can receive one.
        let mut raw = TcpStream::connect(("127.0.0.1", port)).await.expect("nats-server responds");
        let sent =
            b"CONNECT {\"headers\":true}\r\nHPUB rival._org.ctl.formations.suspend 18 20\r\n\
                     NATS/1.0\r\nX: \xe9\r\n\r\n{}\r\n";
        raw.write_all(sent).await.expect("a connection");
        wait_for_text(&self.api, "/orgs/rival/ingress/dead-letters", "not UTF-8", true).await;
        let payload = json!({ "app_id": "next", "enrollment_policy": "Open" });
        publish(&self.nats, "rival._org.ctl.formations.create", &payload).await;
        self.api.read("/orgs/rival/formations/next").await;
    }

    async fn a_new_stream_is_consumed_from_its_start(&self) {
        jetstream::new(self.nats.clone()).delete_stream(STREAM).await.expect("the stream");
        wait_for_subject(&self.nats, "acme._org.ctl.>").await;
        let mut results = self.nats.subscribe("acme._org.result.>").await.expect("a subscription");
        let payload = json!({ "app_id": "again", "enrollment_policy": "Open" });
        publish(&self.nats, "acme._org.ctl.formations.create", &payload).await;
        let result = next(&mut results).await;
        assert_eq!((&result["stream_sequence"], &result["status"]), (&json!(1), &json!("done")));
    }
}
