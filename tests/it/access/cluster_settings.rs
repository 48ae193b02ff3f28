//! The outbound list and the public URL as settings of the cluster.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{call, text, token};
use crate::support::api::Api;
use crate::support::certificates::TestCa;
use crate::support::cli::finish;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::sink_servers::{Kind, Server};
use crate::support::site::{Site, TIMEOUT, run};
use crate::support::webhook::Receiver;
use crate::support::{ports, wait_for};

const SETTINGS: &str = "/cluster/settings/security";
const URL: &str = "https://gateway.example.com";
const DENIED: &str = "the outbound policy does not allow";

fn allow(site: &Site, list: &str) {
    site.operator.run(&format!("peat-gateway cluster settings --outbound-allow '{list}'"));
}

fn webhook(host: &str) -> Value {
    json!({ "sink_type": { "Webhook": { "url": format!("http://{host}:9/") } } })
}

/// Returns whether a node accepts a webhook at this host for `acme`.
async fn accepts(cluster: &Cluster, node: usize, host: &str) -> bool {
    let url = cluster.nodes[node].url();
    let body = webhook(host).to_string();
    let response = call(&url, ADMIN_TOKEN, "POST /orgs/acme/sinks", &body).await;
    assert!(response.status == 201 || response.body.contains(DENIED), "{response:?}");
    if response.status == 201 {
        let delete = format!("DELETE /orgs/acme/sinks/{}", text(&response.json()["sink_id"]));
        call(&url, ADMIN_TOKEN, &delete, "").await;
    }
    response.status == 201
}

/// Waits until the response to a GET meets a condition.
async fn wait_until(api: &Api, path: &str, condition: impl Fn(&str) -> bool) {
    wait_for(path, TIMEOUT, || async {
        let body = api.get(path).await?.body;
        if condition(&body) { Ok(()) } else { Err(body) }
    })
    .await;
}

#[test]
fn only_a_platform_administrator_changes_them_and_every_node_follows() {
    run(async || {
        let mut site = Site::start(3, Vec::new()).await;
        let api = site.cluster.any();
        let url = site.cluster.nodes[0].url();
        let patch = format!("PATCH {SETTINGS}");
        assert!(api.read(SETTINGS).await.get("outbound_allow").is_none());
        let admin = token(&api, "org-admin", Some("acme"), None).await;
        let widen = r#"{"outbound_allow":["public"]}"#;
        assert_eq!(call(&url, &admin, &patch, widen).await.status, 403);
        for body in [
            json!({ "outbound_allow": [] }),
            json!({ "outbound_allow": ["public", "https://user:hunter2@host"] }),
            json!({ "outbound_allow": vec!["public"; 257] }),
            json!({ "public_url": "https://gateway.example.com/peat/_/" }),
            json!({ "public_url": "gateway.example.com" }),
        ] {
            let response = call(&url, ADMIN_TOKEN, &patch, &body.to_string()).await;
            assert!(response.body.contains("invalid_settings"), "{body}: {response:?}");
            assert!(!response.body.contains("hunter2"));
        }
        site.cli("cluster settings --outbound-allow ,").failed(4);

        for (listed, other) in [("127.0.0.2", "127.0.0.3"), ("127.0.0.3", "127.0.0.2")] {
            allow(&site, &format!("db.corp, {listed}"));
            for node in 0..3 {
                assert!(accepts(&site.cluster, node, listed).await);
                assert!(!accepts(&site.cluster, node, other).await);
            }
        }
        site.operator.run(&format!("peat-gateway cluster settings --public-url {URL}/"));
        let audit = api.read("/cluster/audit").await.to_string();
        assert!(audit.contains("127.0.0.2") && audit.contains(URL), "{audit}");

        // This is what a client sends that doesn't know the new fields.
        let others = json!({ "banner_text": "CUI", "sign_in_notice": null, "require_fips": null });
        api.patch(SETTINGS, &others).await;
        site.cluster.nodes.iter_mut().for_each(|node| node.kill());
        site.cluster.start_all();
        site.cluster.wait_ready().await;
        assert!(!accepts(&site.cluster, 0, "127.0.0.2").await);
        let shown = site.operator.run("peat-gateway cluster settings").stdout;
        assert!(shown.contains(URL) && shown.contains("db.corp\n127.0.0.3\n"), "{shown}");
        allow(&site, "");
        assert!(accepts(&site.cluster, 0, "127.0.0.2").await);
    });
}

#[test]
fn a_saml_provider_that_is_in_use_follows_the_public_url() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        let pem = TestCa::new("provider").pem;
        let der: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        let metadata = format!(
            "<EntityDescriptor xmlns='urn:oasis:names:tc:SAML:2.0:metadata' entityID='a'>\
             <IDPSSODescriptor protocolSupportEnumeration='urn:oasis:names:tc:SAML:2.0:protocol'>\
             <KeyDescriptor><KeyInfo xmlns='http://www.w3.org/2000/09/xmldsig#'>\
             <X509Data><X509Certificate>{der}</X509Certificate></X509Data></KeyInfo></KeyDescriptor>\
             <SingleSignOnService Binding='urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect' \
             Location='https://127.0.0.1:9/'/></IDPSSODescriptor></EntityDescriptor>"
        );
        let provider = json!({ "idp_id": "staff", "kind": "saml", "metadata_xml": metadata });
        api.create("/access/idps", &provider).await;
        for url in [URL, "https://other.example.com"] {
            site.operator.run(&format!("peat-gateway cluster settings --public-url {url}"));
            let own = api.get("/session/metadata/staff").await.unwrap().body;
            assert!(own.contains(&format!("{url}/session/callback/staff")), "{own}");
        }
    });
}

#[test]
fn running_sinks_and_audit_forwarding_follow_the_list() {
    run(async || {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        let address = Kind::Postgres.address(postgres.port);
        site.json(&format!("sink create --name warehouse --postgres {address}"));
        let siem = Receiver::start().await;
        let forwarding = json!({ "sink_type": { "Webhook": { "url": siem.url } } }).to_string();
        let url = site.cluster.nodes[0].url();
        let set = call(&url, ADMIN_TOKEN, "PUT /orgs/acme/audit/forwarding", &forwarding).await;
        siem.trust(&text(&set.json()["signing_secret"]));
        let mut device = site.join("north", "");
        let wait_for_rows = async |query: &str, expected: &str| {
            wait_for(query, TIMEOUT, || {
                let found = postgres.query(&[query]);
                std::future::ready(if found.trim() == expected { Ok(()) } else { Err(found) })
            })
            .await;
        };
        let documents = "SELECT count(*) FROM peat.documents WHERE document_id LIKE 'orders:%'";
        site.receives(&mut device, "orders:1").await;
        site.operator.run("peat-gateway sink explain warehouse orders:1 --org acme --wait 60s");
        wait_for_rows(documents, "1").await;

        // A change for another organization leaves the sink alone.
        let starts = || {
            let log = std::fs::read_to_string(&site.cluster.nodes[0].log).unwrap();
            log.matches("delivery started").count()
        };
        let before = starts();
        allow(&site, "127.0.0.1");
        let restarted = || std::future::ready((starts() > before).then_some(()).ok_or("no start"));
        wait_for("the sink to reconnect", TIMEOUT, restarted).await;
        allow(&site, "127.0.0.1, zenith=db.corp");
        site.receives(&mut device, "orders:2").await;
        wait_for_rows(documents, "2").await;
        assert_eq!(starts(), before + 1);

        allow(&site, "127.0.0.2");
        let sessions = "SELECT count(*) FROM pg_stat_activity \
                        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
        wait_for_rows(sessions, "0").await;
        site.receives(&mut device, "orders:3").await;
        site.until("sink status warehouse", |status| status.to_string().contains(DENIED)).await;
        site.json("formation create audited");
        wait_until(&api, "/orgs/acme/audit/forwarding", |status| status.contains(DENIED)).await;
        wait_for_rows(documents, "2").await;

        allow(&site, "127.0.0.1");
        wait_for_rows(documents, "3").await;
        wait_until(&api, "/orgs/acme/audit/forwarding", |status| !status.contains(DENIED)).await;
    });
}

#[test]
fn link_to_a_static_peer_follows_the_list() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let api = site.cluster.any();
        site.json("formation create open --policy open --mesh-access secret");
        site.operator.run("peat-gateway formation credentials open --org acme > open.json");
        let address = format!("127.0.0.1:{}", ports::free());
        let _device = site.device("unit", &format!("--credentials open.json --bind {address}"));
        let formation = "/orgs/acme/formations/open";
        api.patch(formation, &json!({ "static_peers": [format!("unit@{address}")] })).await;
        let peers = format!("{formation}/peers");
        let is_connected = |peers: &str| peers.contains(r#""connected":true"#);
        wait_until(&api, &peers, is_connected).await;

        allow(&site, "127.0.0.2");
        wait_until(&api, &peers, |peers| !is_connected(peers)).await;
        wait_until(&api, "/completeness", |report| report.contains(DENIED)).await;
        allow(&site, "acme=127.0.0.1");
        wait_until(&api, &peers, is_connected).await;
    });
}

#[test]
fn a_nodes_own_value_wins_and_disagreement_is_a_problem() {
    run(async || {
        let mut cluster = Cluster::prepare(3);
        cluster.nodes[0].set("PEAT_OUTBOUND_ALLOW", "127.0.0.2,db.corp");
        cluster.nodes[0].set("PEAT_PUBLIC_URL", URL);
        let site = Site::start_prepared(cluster, Vec::new()).await;
        let api = site.cluster.any();
        let both = |problems: &str, words: &str| {
            ["public_url", "outbound_allow"].iter().all(|name| problems.contains(name))
                && problems.contains("settings_conflict")
                && problems.contains(words)
        };
        wait_until(&api, "/problems", |all| both(all, "is different or missing on")).await;
        // A rolling restart that changes the nodes' values must get past this.
        site.operator.run("peat-gateway cluster verify --voters 3");

        site.operator.run("peat-gateway cluster settings --public-url https://other.example.com");
        allow(&site, "127.0.0.0/8");
        assert!(!accepts(&site.cluster, 0, "127.0.0.3").await);
        assert!(accepts(&site.cluster, 1, "127.0.0.3").await);
        let provider =
            json!({ "idp_id": "sso", "issuer_url": "https://127.0.0.1:9", "client_id": "c" });
        api.create("/access/idps", &provider).await;
        for (node, url) in [(0, URL), (1, "https://other.example.com")] {
            let view = site.cluster.api(node).read("/access/idps/sso").await.to_string();
            assert!(view.contains(url), "{view}");
            let is_reported = |health: &str| {
                assert!(!health.contains("db.corp"), "/health is public: {health}");
                both(health, "differs from the cluster's")
            };
            wait_until(&site.cluster.api(node), "/health", is_reported).await;
        }

        site.operator.run(&format!("peat-gateway cluster settings --public-url {URL}/"));
        allow(&site, "DB.corp, 127.0.0.2/32");
        for node in 0..3 {
            let api = site.cluster.api(node);
            wait_until(&api, "/problems", |all| !all.contains("settings_conflict")).await;
        }
    });
}

#[test]
fn apply_sets_the_list_first_and_never_removes_it() {
    run(async || {
        let variables = || vec![("PEAT_WEBHOOK_ALLOW_PRIVATE", "false".to_owned())];
        let source = Site::start(1, variables()).await;
        allow(&source, "127.0.0.2");
        source.operator.run(&format!(
            "peat-gateway cluster settings --public-url {URL} --banner-text CUI
             peat-gateway sink create --org acme --name hook --webhook http://127.0.0.2:9/"
        ));
        let exported = source.operator.run("peat-gateway export").stdout;

        // Without the list, the other cluster would reject the webhook.
        let mut site = Site::start(1, variables()).await;
        let secret = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=".to_owned();
        site.operator.variables.push(("SECRET__ACME__SINK__HOOK__SIGNING_SECRET", secret));
        let write = |content: &str| std::fs::write(site.operator.folder.join("all.yaml"), content);
        write(&exported).unwrap();
        site.operator.run("peat-gateway apply -f all.yaml; peat-gateway diff -f all.yaml");
        let api = site.cluster.any();
        let platform = |settings: &str| {
            write(&format!("version: 1\nplatform:\n  settings: [{settings}]\n")).unwrap();
        };
        for (settings, banner) in [
            ("{security: {banner_text: SECRET}}", json!("SECRET")),
            ("", Value::Null),
            ("{security: {outbound_allow: null, public_url: null}}", Value::Null),
        ] {
            platform(settings);
            site.operator
                .run("peat-gateway apply -f all.yaml --prune --yes; peat-gateway diff -f all.yaml");
            let stored = api.read(SETTINGS).await;
            assert_eq!(stored["banner_text"], banner);
            assert_eq!(stored["outbound_allow"], json!(["127.0.0.2"]), "{settings}");
            assert_eq!(stored["public_url"], URL, "{settings}");
        }
        platform("{security: {outbound_allow: []}}");
        assert!(site.cli("apply -f all.yaml --yes").failed(4).contains("must not be empty"));
        platform("{security: {outbound_allow: [127.0.0.2, public]}}");
        let unconfirmed = site.cli("apply -f all.yaml");
        assert!(unconfirmed.code != 0 && format!("{unconfirmed:?}").contains("adds entries"));
    });
}

#[test]
fn a_move_carries_the_latest_list_and_not_the_public_url() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.operator.run(&format!(
            "peat-gateway org create zenith; peat-gateway cluster settings --public-url {URL}"
        ));
        let arrive = async |name: &str| {
            site.operator.run(&format!(
                "peat-gateway org move start acme {name}.snapshot --yes
                 peat-gateway snapshot restore {name}.snapshot --data-dir {name}"
            ));
            let mut target = Cluster::prepare(1);
            target.nodes[0].set_data_dir(site.operator.folder.join(name));
            target.start_all();
            target.wait_ready().await;
            let receipt = text(&target.any().read("/orgs/acme/move").await["receipt"]);
            (target, format!("org move hand-over acme --receipt {receipt} --yes -o json"))
        };
        allow(&site, "127.0.0.0/8");
        let (outdated, hand_over) = arrive("first").await;
        // Without this entry, the target would have no list, and so allow more.
        allow(&site, "zenith=127.0.0.2");
        assert!(site.cli(&hand_over).failed(4).contains("revoked"));
        drop(outdated);

        let (target, hand_over) = arrive("second").await;
        let code = text(&site.cli(&hand_over).json()["release_code"]);
        let url = target.nodes[0].url();
        site.operator
            .run(&format!("peat-gateway org move accept acme --release-code {code} --url {url}"));
        assert!(!accepts(&target, 0, "127.0.0.2").await);
        assert!(target.any().read(SETTINGS).await.get("public_url").is_none());
    });
}

#[test]
fn an_organizations_administrator_creates_sinks_only_to_hosts_named_for_it() {
    run(async || {
        // The sinks connect to this port, and get no response.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let site =
            Site::start(1, vec![("PEAT_CDC_KAFKA_BROKERS", format!("localhost:{port}"))]).await;
        let api = site.cluster.any();
        let url = site.cluster.nodes[0].url();
        let admin = token(&api, "org-admin", Some("acme"), None).await;
        let operator = token(&api, "org-operator", Some("acme"), None).await;
        let expect = async |token: &str, sink: Value, status: u16| {
            let response = call(&url, token, "POST /orgs/acme/sinks", &sink.to_string()).await;
            let is_explained = status != 403 || response.body.contains("sink:reach-inside");
            assert!(response.status == status && is_explained, "{sink}: {response:?}");
            response.json()
        };
        let postgres = |url: String| json!({ "sink_type": { "Postgres": { "url": url } } });
        let database = format!("postgres://peat@localhost:{port}/peat");
        let named = postgres(database.clone());
        let by_address = postgres(database.replace("localhost", "127.0.0.1"));
        expect(&admin, named.clone(), 403).await;
        for list in [
            "localhost",
            "zenith=localhost",
            "acme=127.0.0.0/8",
            "acme=127.0.0.1",
            "acme=localhost:9",
        ] {
            allow(&site, list);
            expect(&admin, named.clone(), 403).await;
            expect(&admin, by_address.clone(), 403).await;
        }

        allow(&site, &format!("127.0.0.0/8, acme=localhost:{port}"));
        let created = expect(&admin, named.clone(), 201).await;
        expect(&operator, named, 403).await;
        let kafka = |brokers: String| json!({ "sink_type": { "Kafka": { "topic": "acme.a", "brokers": brokers } } });
        let bucket = |host: &str| {
            let s3 = json!({ "url": "s3://bucket/a", "endpoint": format!("http://{host}:{port}") });
            let credentials = json!({ "user": "key", "password": "secret" });
            json!({ "sink_type": { "File": { "name": "a" } }, "options": { "s3": s3 }, "credentials": credentials })
        };
        expect(&admin, kafka(format!("localhost:{port}")), 201).await;
        expect(&admin, bucket("localhost"), 201).await;
        let mut as_the_node = bucket("localhost");
        as_the_node["options"]["aws_node_identity"] = true.into();
        for sink in [
            postgres(format!("{database}?hostaddr=127.0.0.2")),
            kafka(format!("localhost:{port},127.0.0.2:{port}")),
            json!({ "sink_type": { "Kafka": { "topic": "acme.b" } } }),
            json!({ "sink_type": { "File": { "name": "a" } } }),
            bucket("127.0.0.2"),
            as_the_node,
        ] {
            expect(&admin, sink, 403).await;
        }
        let update = format!("PATCH /orgs/acme/sinks/{}", text(&created["sink_id"]));
        assert_eq!(call(&url, &admin, &update, &by_address.to_string()).await.status, 403);

        // `apply` finds out before its first write.
        let apply = |host: &str| {
            let sink = json!({ "name": "code", "sink_type": { "Redis": { "url": format!("redis://{host}:{port}"), "stream": "a" } } });
            let file =
                json!({ "version": 1, "organizations": [{ "org_id": "acme", "sinks": [sink] }] });
            std::fs::write(site.operator.folder.join("acme.json"), file.to_string()).unwrap();
            let mut command = site.operator.shell("peat-gateway apply -f acme.json --yes");
            command.env("PEAT_ADMIN_TOKEN", &admin);
            finish(command)
        };
        let denied = apply("127.0.0.2").failed(5);
        assert!(
            denied.contains("sink:reach-inside") && denied.contains("nothing was changed"),
            "{denied}"
        );
        let applied = apply("localhost");
        assert_eq!(applied.code, 0, "{applied:?}");
    });
}
