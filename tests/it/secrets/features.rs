//! Exercises every feature that involves secrets, the way operators and devices use it.

use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;

use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::canary::{self, Canary};
use super::watched::{DEVICE_LOG, LIMIT, LOG, RecordedCluster, SAVED};
use crate::support::cli::text;
use crate::support::cluster::{NodeProcess, command};
use crate::support::device::Device;
use crate::support::wait_for;

/// Routes that are covered separately: the streams never end, and `snapshot save` requests the snapshot.
const READ_ELSEWHERE: [&str; 3] = ["/watch", "/orgs/{org_id}/journal/stream", "/cluster/snapshot"];
/// The exit code of `enrollment request` for a denied device.
const FORBIDDEN: i32 = 5;
/// Options that select the formation.
const FORMATION: &str = "--org acme --formation field";
/// The log message for a delivery to [`repeating_endpoint`].
const REFUSED_DELIVERY: &str = "the endpoint returned 400";

impl RecordedCluster {
    /// Exercises the HTTP API: imports an existing mesh, gives sinks credentials, and admits, renews, denies and
    /// ejects devices.
    pub async fn manage(&mut self) {
        let org = json!({
            "org_id": "acme", "display_name": "Acme", "quotas": { "max_cdc_sinks": 6 }
        });
        self.cluster.any().create("/orgs", &org).await;
        let genesis = self.file("genesis", canary::genesis().encode());
        self.done(&format!("formation create field --org acme --genesis-file {genesis}")).await;
        self.sign_in_through_provider().await;
        self.create_sinks().await;
        self.forward_audit().await;
        self.enroll_with_token().await;
        self.decide_on_devices().await;
        self.use_api_token().await;
        self.done("formation credentials field --org acme").await;
        let wrong = format!("Bearer {}", canary::WRONG_TOKEN);
        let headers = [("authorization", wrong.as_str())];
        let refused = self.cluster.any().send(Method::GET, "/orgs", None, &headers).await;
        let refused = refused.expect("a response");
        assert_eq!(refused.status, 401);
        self.answers.push(("GET /orgs".to_owned(), refused.body));
    }

    /// Signs the audit log, verifies it with a job, and forwards it to an endpoint that echoes its credentials.
    async fn forward_audit(&mut self) {
        let file = self.file("credentials", json!({ "bearer_token": canary::BEARER }).to_string());
        let endpoint = repeating_endpoint().await;
        self.done(&format!("audit forward set --webhook {endpoint} --credentials-file {file}"))
            .await;
        self.done("audit checkpoint").await;
        let job = self.done("job start verify").await;
        self.ids.extend([("job_id", string(&job["job_id"])), ("number", "1".to_owned())]);
    }

    async fn create_sinks(&mut self) {
        let endpoint = repeating_endpoint().await;
        let signing_secret = format!("whsec_{}", STANDARD.encode(canary::WEBHOOK_KEY));
        let webhook = json!({
            "signing_secret": signing_secret,
            "bearer_token": canary::BEARER,
            "headers": { "x-key": canary::HEADER },
        });
        let creds = format!(
            "-----BEGIN NATS USER JWT-----\n{}\n------END NATS USER JWT------\n\n\
             -----BEGIN USER NKEY SEED-----\nSUAAAB\n------END USER NKEY SEED------\n",
            canary::NATS_CREDS
        );
        let nats = "--nats cdc --nats-url nats://127.0.0.1:9";
        for (destination, credentials) in [
            (format!("--webhook {endpoint}"), webhook),
            (nats.to_owned(), json!({ "user": "gateway", "password": canary::NATS_PASSWORD })),
            (nats.to_owned(), json!({ "token": canary::NATS_TOKEN })),
            (nats.to_owned(), json!({ "creds": creds })),
        ] {
            let file = self.file("credentials", credentials.to_string());
            let line = format!("sink create --org acme {destination} --credentials-file {file}");
            let made = self.done(&line).await;
            if destination.contains(&endpoint) {
                // This sink's dead letters, state and attempts quote an endpoint that echoes the credentials.
                self.ids
                    .extend([("sink_id", string(&made["sink_id"])), ("sequence", "1".to_owned())]);
            }
        }
        self.done("sink create --org acme --file copies").await;
        let made = self.done("sink create --org acme --webhook http://127.0.0.1:9/").await;
        let secret = string(&made["signing_secret"]);
        let secret = secret.strip_prefix("whsec_").expect("a secret of Standard Webhooks");
        let secret = STANDARD.decode(secret).expect("base64");
        let canary = Canary::sealed("a signing secret that the gateway made", secret);
        self.canaries.push(canary.shown_by(&["sink create"]));
    }

    /// Admits a device, renews its certificate, and ejects it.
    async fn enroll_with_token(&mut self) {
        // Short enough that renewal is due immediately.
        let settings = json!({"certificate_validity_ms": 25_000, "shares_secret": true});
        let api = self.cluster.any();
        api.patch("/orgs/acme/formations/field", &json!({ "enrollment": settings })).await;
        let made = self.done("token create field --org acme --label drones").await;
        let token = string(&made["token"]);
        let secret = token.rsplit('_').next().expect("the token's last part");
        let canary = Canary::unstored("an enrollment token", secret);
        self.canaries.push(canary.shown_by(&["token create"]));
        self.ids.push(("token_id", string(&made["token_id"])));
        self.file("token", &token);
        let device = Device::new("drone");
        let enrolled = self.ask("enroll", &device.request("acme/field", Some(&token))).await;
        let certificate = string(&enrolled["certificate"]);
        self.ask("renew", &device.renewal("acme/field", &certificate)).await;
        self.done(&format!("certificate revoke drone {FORMATION} --reason lost --eject")).await;
        self.done("formation update field --org acme --valid-for 30").await;
    }

    /// Creates an API token, exchanges it for a session, and uses both.
    async fn use_api_token(&mut self) {
        let token = string(
            &self.done("api-token create deploy --org acme --role org-viewer").await["secret"],
        );
        let random_part =
            |text: &str| text.rsplit('_').nth(1).expect("a part before the checksum").to_owned();
        self.canaries.push(
            Canary::unstored("an API token", random_part(&token)).shown_by(&["api-token create"]),
        );
        let (any, bearer) = (self.cluster.any(), format!("Bearer {token}"));
        let opened = any
            .send(Method::POST, "/session", None, &[("authorization", &bearer)])
            .await
            .expect("a response");
        let cookie =
            opened.header("set-cookie").and_then(|line| line.split(';').next()).expect("a cookie");
        self.canaries.push(Canary::unstored("a session", random_part(cookie)));
        let headers = [("authorization", ""), ("cookie", cookie)];
        let shown = any.send(Method::GET, "/session", None, &headers).await.expect("a response");
        assert_eq!(shown.status, 200);
        self.answers.push(("POST /session".to_owned(), opened.body + &shown.body));
    }

    /// Sends a request as a device, and records the response.
    async fn ask(&mut self, verb: &str, body: &Value) -> Value {
        let path = format!("/orgs/acme/formations/field/{verb}");
        let answer = self.cluster.any().create(&path, body).await;
        self.answers.push((format!("POST {verb}"), answer.to_string()));
        answer
    }

    /// An operator approves one device and denies another.
    async fn decide_on_devices(&mut self) {
        self.done("formation update field --org acme --policy strict").await;
        for (device, verdict, told) in [("scout", "approve", 0), ("stranger", "deny", FORBIDDEN)] {
            let key = self.folder.path().join(device);
            let request =
                format!("enrollment request {device} {FORMATION} --key-file {}", text(&key));
            assert_eq!(self.done(&request).await["decision"], "Pending");
            let waiting = self.done(&format!("enrollment list {FORMATION}")).await;
            let waiting = waiting.as_array().expect("a list");
            let row = waiting.iter().find(|row| row["node_id"] == device).expect("it waits");
            let key = string(&row["public_key"]);
            let seen = if verdict == "approve" { device } else { "" };
            self.done(&format!("enrollment {verdict} {key} {seen} {FORMATION}")).await;
            let ended = self.run(&request);
            assert_eq!(ended.code, told, "{ended:?}");
        }
        let rule = self.done("rule create --org acme --claim groups=staff").await;
        self.ids.push(("rule_id", string(&rule["rule_id"])));
        self.ids.push(("node_id", "scout".to_owned()));
        self.done("formation update field --org acme --policy controlled").await;
    }

    /// Starts migrating all secrets to the key in the nodes' configuration.
    pub async fn begin_migrating_keys(&mut self) {
        let any = self.cluster.any();
        wait_for("all nodes to report their keys", LIMIT, || async {
            let keys = any.get_json("/cluster/keys").await?;
            let nodes = keys["nodes"].as_array().cloned().unwrap_or_default();
            let have = nodes.iter().filter(|node| node["keys"][0] == keys["configured"]).count();
            if have == 3 { Ok(()) } else { Err(keys.to_string()) }
        })
        .await;
        self.done("migrate-keys --dry-run").await;
        self.done("migrate-keys --no-wait").await;
    }

    /// Waits until all ten secrets are migrated: the genesis, the audit signing key, and the credentials of five
    /// sinks, two providers and audit forwarding. This takes about 15 seconds.
    pub async fn finish_migrating_keys(&self) {
        let any = self.cluster.any();
        let rewrap = wait_for("the migration to finish", LIMIT, || async {
            let rewrap = any.get_json("/cluster/keys").await?["rewrap"].clone();
            if rewrap["state"] == "finished" { Ok(rewrap) } else { Err(rewrap.to_string()) }
        })
        .await;
        assert_eq!((&rewrap["total"], &rewrap["rewrapped"]), (&json!(10), &json!(10)), "{rewrap}");
    }

    /// Enrolls a device that has only a token over the mesh protocol. Its writes go to sinks that
    /// reject them.
    pub async fn enroll_over_the_mesh(&mut self) {
        let gateway = self.done("formation gateway field --org acme").await;
        let folder = self.folder.path();
        let log = File::create(folder.join(DEVICE_LOG)).expect("a log file");
        let mesh = canary::genesis().mesh_id();
        let mut device = command();
        device.args(["mesh-node", "--name", "unit", "--mesh", &mesh, "--formation", "field"]);
        device.args(["--rate", "5", "--documents", "2", "--state", text(&folder.join("unit"))]);
        device.args(["--token-file", text(&folder.join("token"))]);
        for node in &self.cluster.nodes {
            let address = format!("{}@{}", string(&gateway["gateway_id"]), node.mesh_address());
            device.args(["--enroll", &address, "--peer", &address]);
        }
        device.env("PEAT_LOG", LOG).stdin(Stdio::null());
        device.stdout(log.try_clone().expect("the log file twice")).stderr(log);
        let mut device = tokio::process::Command::from(device);
        let device = device.kill_on_drop(true).spawn().expect("the device starts");
        wait_for("a delivery that an endpoint rejects", LIMIT, || {
            let refused = |node: &NodeProcess| {
                fs::read_to_string(&node.log).is_ok_and(|log| {
                    log.lines().any(|line| {
                        line.contains(REFUSED_DELIVERY) && line.contains("peat_gateway_cdc")
                    })
                })
            };
            let refused = self.cluster.nodes.iter().any(refused);
            std::future::ready(if refused { Ok(()) } else { Err("none yet") })
        })
        .await;
        drop(device);
    }

    /// Reads every route in the OpenAPI document on every node, so that new routes are covered automatically.
    pub async fn read_everything(&mut self) {
        let any = self.cluster.any();
        let documents = any.read("/orgs/acme/formations/field/documents").await;
        self.ids.push(("document_id", string(&documents[0]["doc_id"])));
        let listed = any.read("/openapi.json").await;
        let listed = listed["paths"].as_object().expect("paths").iter();
        let read = listed.filter(|(path, methods)| {
            methods.get("get").is_some() && !READ_ELSEWHERE.contains(&path.as_str())
        });
        // The sign-in routes respond with redirects, and `sign_in_through_provider` covers them.
        for (route, _) in read.filter(|(route, _)| !route.ends_with("{provider}")) {
            let fill = |path: String, (name, id): &(&str, String)| {
                path.replace(&format!("{{{name}}}"), id)
            };
            let path = self.ids.iter().fold(route.clone(), fill);
            assert!(!path.contains('{'), "add a value for the placeholder in {path}");
            for node in 0..self.cluster.nodes.len() {
                let api = self.cluster.api(node);
                let answer = wait_for(&path, LIMIT, || async {
                    let answer = api.get(&path).await?;
                    if answer.status == 200 { Ok(answer) } else { Err(answer.body) }
                })
                .await;
                let answer = format!("{:?}\n{}", answer.headers, answer.body);
                self.answers.push((format!("GET {route}"), answer));
            }
        }
    }

    /// Saves a snapshot, and waits until every node has saved a scheduled snapshot of the current state.
    pub async fn back_up(&mut self) {
        let file = self.folder.path().join(SAVED);
        self.done(&format!("snapshot save {}", text(&file))).await;
        let cluster = self.cluster.any().read("/cluster").await;
        let nodes = cluster["nodes"].as_array().expect("nodes").iter();
        let now = nodes.map(|node| node["applied_index"].as_u64()).max().flatten();
        assert!(now.is_some(), "no node reports its applied index: {cluster}");
        for node in &self.cluster.nodes {
            let directory = self.backups(node);
            wait_for("an up-to-date backup", LIMIT, || {
                let newest = saved_at(&directory).into_iter().max();
                std::future::ready(if newest >= now { Ok(()) } else { Err(newest) })
            })
            .await;
        }
    }
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string")).to_owned()
}

/// The log indexes of the snapshots in a directory: `peat-<cluster>-<index>-<node>.snapshot`.
fn saved_at(directory: &Path) -> Vec<u64> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let whole = names.filter(|name| name.ends_with(".snapshot"));
    whole.filter_map(|name| name.split('-').nth(2)?.parse().ok()).collect()
}

/// Starts an endpoint that rejects every event and echoes the request, as some real endpoints do.
async fn repeating_endpoint() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("its address"));
    let router = axum::Router::new().fallback(repeat);
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn repeat(headers: HeaderMap) -> (StatusCode, String) {
    let sent = [headers.get("authorization"), headers.get("x-key")];
    (StatusCode::BAD_REQUEST, format!("nobody knows {sent:?}"))
}
