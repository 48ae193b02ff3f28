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
use super::recorded_cluster::{DEVICE_LOG, LOG, MOVED, RecordedCluster, SAVED, TIMEOUT};
use crate::support::cli::text;
use crate::support::cluster::{NodeProcess, command};
use crate::support::device::Device;
use crate::support::wait_for;

/// Routes that are covered separately: the streams never end, and the snapshots are scanned as files. The tile
/// archive is an operator's file, which a node sends unchanged.
const READ_ELSEWHERE: [&str; 5] = [
    "/map/tiles",
    "/watch",
    "/orgs/{org_id}/journal/stream",
    "/cluster/snapshot",
    "/orgs/{org_id}/move/snapshot",
];
/// The exit code of `enrollment request` for a denied device.
const FORBIDDEN: i32 = 5;
/// Options that select the formation.
const FORMATION: &str = "--org acme --formation field";
/// The log message for a delivery to [`echoing_endpoint`].
const REJECTED_DELIVERY: &str = "the endpoint returned 400";

impl RecordedCluster {
    /// Exercises the HTTP API: imports an existing mesh, gives sinks credentials, and admits, renews, denies and
    /// ejects devices.
    pub async fn manage(&mut self) {
        let org = json!({
            "org_id": "acme", "display_name": "Acme", "quotas": { "max_cdc_sinks": 6 }
        });
        self.cluster.any().create("/orgs", &org).await;
        let genesis = self.file("genesis", canary::genesis().encode());
        self.run_ok(&format!("formation create field --org acme --genesis-file {genesis}")).await;
        self.sign_in_through_provider().await;
        self.create_sinks().await;
        self.forward_audit().await;
        self.notify().await;
        self.enroll_with_token().await;
        self.decide_on_devices().await;
        self.use_api_token().await;
        self.run_ok("formation credentials field --org acme").await;
        let wrong = format!("Bearer {}", canary::WRONG_TOKEN);
        let headers = [("authorization", wrong.as_str())];
        let rejected = self.cluster.any().send(Method::GET, "/orgs", None, &headers).await;
        let rejected = rejected.expect("a response");
        assert_eq!(rejected.status, 401);
        self.responses.push(("GET /orgs".to_owned(), rejected.body));
    }

    /// Signs the audit log, verifies it with a job, and forwards it to an endpoint that echoes its credentials.
    async fn forward_audit(&mut self) {
        let file = self.file("credentials", json!({ "bearer_token": canary::BEARER }).to_string());
        let endpoint = echoing_endpoint().await;
        self.run_ok(&format!("audit forward set --webhook {endpoint} --credentials-file {file}"))
            .await;
        self.run_ok("audit checkpoint").await;
        let job = self.run_ok("job start verify").await;
        self.ids.extend([("job_id", string(&job["job_id"])), ("number", "1".to_owned())]);
    }

    /// Sends heartbeats to a secret URL, whose endpoint echoes the request.
    async fn notify(&mut self) {
        let url =
            self.file("url", format!("{}{}", echoing_endpoint().await, canary::NOTIFIER_PATH));
        self.canaries.push(Canary::sealed("a notifier's URL", canary::NOTIFIER_PATH));
        let secret = format!("whsec_{}", STANDARD.encode(canary::WEBHOOK_KEY));
        let file = self.file(
            "credentials",
            json!({ "bearer_token": canary::BEARER, "signing_secret": secret }).to_string(),
        );
        let options = format!("--webhook-file {url} --credentials-file {file} --heartbeat 1m");
        for owner in ["--org acme", "--platform"] {
            self.run_ok(&format!("notifier set ops {owner} {options}")).await;
        }
        self.ids.push(("notifier", "ops".to_owned()));
    }

    async fn create_sinks(&mut self) {
        let endpoint = echoing_endpoint().await;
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
            (format!("--webhook {endpoint} --attempts-max 1"), webhook),
            (nats.to_owned(), json!({ "user": "gateway", "password": canary::NATS_PASSWORD })),
            (nats.to_owned(), json!({ "token": canary::NATS_TOKEN })),
            (nats.to_owned(), json!({ "creds": creds })),
        ] {
            let file = self.file("credentials", credentials.to_string());
            let line = format!("sink create --org acme {destination} --credentials-file {file}");
            let created = self.run_ok(&line).await;
            if destination.contains(&endpoint) {
                // This sink's dead letters, state and attempts quote an endpoint that echoes the credentials.
                self.ids.extend([
                    ("sink_id", string(&created["sink_id"])),
                    ("sequence", "1".to_owned()),
                ]);
            }
        }
        self.run_ok("sink create --org acme --file copies").await;
        let created = self.run_ok("sink create --org acme --webhook http://127.0.0.1:9/").await;
        let secret = string(&created["signing_secret"]);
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
        let created =
            self.run_ok("token create field --org acme --label drones --uses unlimited").await;
        let token = string(&created["token"]);
        let secret = token.rsplit('_').next().expect("the token's last part");
        let canary = Canary::unstored("an enrollment token", secret);
        self.canaries.push(canary.shown_by(&["token create"]));
        // The string is encoded, so a search for the token's secret wouldn't find it.
        let join = Canary::unstored("a join string", string(&created["join"]));
        self.canaries.push(join.shown_by(&["token create"]));
        self.ids.push(("token_id", string(&created["token_id"])));
        self.file("token", &token);
        let device = Device::new("drone");
        let enrolled =
            self.device_request("enroll", &device.request("acme/field", Some(&token))).await;
        let certificate = string(&enrolled["certificate"]);
        self.device_request("renew", &device.renewal("acme/field", &certificate)).await;
        self.run_ok(&format!(
            "certificate revoke drone {FORMATION} --reason lost --eject --keep-token"
        ))
        .await;
        self.run_ok("formation update field --org acme --valid-for 30").await;
    }

    /// Creates an API token, exchanges it for a session, and uses both.
    async fn use_api_token(&mut self) {
        let token = string(
            &self.run_ok("api-token create deploy --org acme --role org-viewer").await["secret"],
        );
        let random_part =
            |text: &str| text.rsplit('_').nth(1).expect("a part before the checksum").to_owned();
        self.canaries.push(
            Canary::unstored("an API token", random_part(&token)).shown_by(&["api-token create"]),
        );
        let any = self.cluster.any();
        let bearer = format!("Bearer {token}");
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
        self.responses.push(("POST /session".to_owned(), opened.body + &shown.body));
    }

    /// Sends a request as a device, and records the response.
    async fn device_request(&mut self, verb: &str, body: &Value) -> Value {
        let path = format!("/orgs/acme/formations/field/{verb}");
        let response = self.cluster.any().create(&path, body).await;
        self.responses.push((format!("POST {verb}"), response.to_string()));
        response
    }

    /// An operator approves one device and denies another.
    async fn decide_on_devices(&mut self) {
        self.run_ok("formation update field --org acme --policy strict").await;
        for (device, verdict, exit_code) in
            [("scout", "approve", 0), ("stranger", "deny", FORBIDDEN)]
        {
            let key = self.folder.path().join(device);
            let request =
                format!("enrollment request {device} {FORMATION} --key-file {}", text(&key));
            assert_eq!(self.run_ok(&request).await["decision"], "Pending");
            let waiting = self.run_ok(&format!("enrollment list {FORMATION}")).await;
            let waiting = waiting.as_array().expect("a list");
            let row = waiting.iter().find(|row| row["node_id"] == device).expect("it waits");
            let key = string(&row["public_key"]);
            let seen = if verdict == "approve" { device } else { "" };
            self.run_ok(&format!("enrollment {verdict} {key} {seen} {FORMATION}")).await;
            let ended = self.run(&request);
            assert_eq!(ended.code, exit_code, "{ended:?}");
        }
        let rule = self.run_ok("rule create --org acme --claim groups=staff").await;
        self.ids.push(("rule_id", string(&rule["rule_id"])));
        self.ids.push(("node_id", "scout".to_owned()));
        self.run_ok("formation update field --org acme --policy controlled").await;
    }

    /// Starts migrating all secrets to the key in the nodes' configuration.
    pub async fn begin_migrating_keys(&mut self) {
        let any = self.cluster.any();
        wait_for("all nodes to report their keys", TIMEOUT, || async {
            let keys = any.get_json("/cluster/keys").await?;
            let nodes = keys["nodes"].as_array().cloned().unwrap_or_default();
            let have = nodes.iter().filter(|node| node["keys"][0] == keys["configured"]).count();
            if have == 3 { Ok(()) } else { Err(keys.to_string()) }
        })
        .await;
        self.run_ok("migrate-keys --dry-run").await;
        self.run_ok("migrate-keys --no-wait").await;
    }

    /// Waits until all secrets are migrated: the genesis, the audit signing key, the credentials of five sinks, two
    /// providers, audit forwarding and two notifiers, and a refresh token if a user has signed in. This takes about 15 seconds.
    pub async fn finish_migrating_keys(&self) {
        let any = self.cluster.any();
        let rewrap = wait_for("the migration to finish", TIMEOUT, || async {
            let rewrap = any.get_json("/cluster/keys").await?["rewrap"].clone();
            if rewrap["state"] == "finished" { Ok(rewrap) } else { Err(rewrap.to_string()) }
        })
        .await;
        let has_signed_in = self.canaries.iter().any(|canary| canary.name == "a refresh token");
        let all = json!(12 + usize::from(has_signed_in));
        assert_eq!((&rewrap["total"], &rewrap["rewrapped"]), (&all, &all), "{rewrap}");
    }

    /// Enrolls a device that has only a token over the mesh protocol. Its writes go to sinks that
    /// reject them.
    pub async fn enroll_over_the_mesh(&mut self) {
        let gateway = self.run_ok("formation gateway field --org acme").await;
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
        wait_for("a delivery that an endpoint rejects", TIMEOUT, || {
            let rejected = |node: &NodeProcess| {
                fs::read_to_string(&node.log).is_ok_and(|log| {
                    log.lines().any(|line| {
                        line.contains(REJECTED_DELIVERY) && line.contains("peat_gateway_cdc")
                    })
                })
            };
            let rejected = self.cluster.nodes.iter().any(rejected);
            std::future::ready(if rejected { Ok(()) } else { Err("none yet") })
        })
        .await;
        drop(device);
    }

    /// Reads every route in the OpenAPI document on every node, so that new routes are covered automatically.
    pub async fn read_everything(&mut self) {
        let any = self.cluster.any();
        let documents = any.read("/orgs/acme/formations/field/documents").await;
        self.ids.push(("document_id", string(&documents[0]["doc_id"])));
        let devices = any.read("/orgs/acme/formations/field/devices").await;
        self.ids.push(("device", string(&devices[0]["endpoint_id"])));
        self.ids.push(("name", "state-event.json".to_owned()));
        let bundle = self.run_ok("support-bundle -").await;
        assert!(bundle["nodes"].to_string().contains("[redacted]"), "{}", bundle["missing"]);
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
            let query = if route == "/access/enrollment-tokens" {
                "?provider={provider}&name=ann"
            } else {
                ""
            };
            let path = self.ids.iter().fold(format!("{route}{query}"), fill);
            assert!(!path.contains('{'), "add a value for the placeholder in {path}");
            for node in 0..self.cluster.nodes.len() {
                let api = self.cluster.api(node);
                let response = wait_for(&path, TIMEOUT, || async {
                    let response = api.get(&path).await?;
                    let is_success = matches!(response.status, 200 | 204);
                    if is_success { Ok(response) } else { Err(response.body) }
                })
                .await;
                let response = format!("{:?}\n{}", response.headers, response.body);
                self.responses.push((format!("GET {route}"), response));
            }
        }
    }

    /// Saves the snapshot that would move the organization, and resumes the organization.
    pub async fn begin_and_cancel_a_move(&mut self) {
        let file = self.folder.path().join(MOVED);
        self.run_ok(&format!("org move start acme {} --yes", text(&file))).await;
        self.run_ok("org move cancel acme").await;
    }

    /// Saves a snapshot, and waits until every node has saved a scheduled snapshot of the current state.
    pub async fn back_up(&mut self) {
        let file = self.folder.path().join(SAVED);
        self.run_ok(&format!("snapshot save {}", text(&file))).await;
        let cluster = self.cluster.any().read("/cluster").await;
        let nodes = cluster["nodes"].as_array().expect("nodes").iter();
        let now = nodes.map(|node| node["applied_index"].as_u64()).max().flatten();
        assert!(now.is_some(), "no node reports its applied index: {cluster}");
        for node in &self.cluster.nodes {
            let directory = self.backups(node);
            wait_for("an up-to-date backup", TIMEOUT, || {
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
    let snapshots = names.filter(|name| name.ends_with(".snapshot"));
    snapshots.filter_map(|name| name.split('-').nth(2)?.parse().ok()).collect()
}

/// Starts an endpoint that rejects every event and echoes the request, as some real endpoints do.
async fn echoing_endpoint() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("its address"));
    let router = axum::Router::new().fallback(repeat);
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn repeat(uri: axum::http::Uri, headers: HeaderMap) -> (StatusCode, String) {
    let sent = [headers.get("authorization"), headers.get("x-key")];
    (StatusCode::BAD_REQUEST, format!("nobody at {} knows {sent:?}", uri.path()))
}
