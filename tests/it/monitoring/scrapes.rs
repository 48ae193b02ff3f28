//! Scrapes of a cluster with every component that has metrics.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use peat_gateway_mesh::node::Pacing;
use reqwest::Method;
use serde_json::{Value, json};

use super::{definitions, type_name};
use crate::support::api::{Api, ApiResponse};
use crate::support::certificates::{self, CA};
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::device_fleet::DeviceFleet;
use crate::support::kubernetes_mock::{KubernetesMock, NAMESPACE, TOKEN};
use crate::support::webhook::Receiver;
use crate::support::{self, cli, now_ms, ports, root, wait_for};

const TIMEOUT: Duration = Duration::from_secs(90);
const SIGNING_SECRET: &str = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz";
const SCRAPE_EXPIRY: &str = "peat_scrape_token_expiry_timestamp_seconds";
/// The harness's certificates expire at the start of the year 2100.
const CA_EXPIRY: f64 = 4_102_444_800.0;

#[test]
fn nodes_export_what_alerts_need_and_no_stale_series() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let started_s = (now_ms() / 1000) as f64;
        let kubernetes = KubernetesMock::start().await;
        let pod = start_pod(&kubernetes);
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_INGRESS_NATS_URL", &format!("nats://127.0.0.1:{}", ports::free()));
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.set("PEAT_TRUSTED_PROXIES", "127.0.0.2");
        cluster.set("PEAT_CLIENT_CERTIFICATE_HEADER", "X-Forwarded-Client-Cert");
        cluster.start_all();
        cluster.wait_ready().await;
        let any = cluster.any();
        let receiver = Receiver::start().await;
        let field = DeviceFleet::start_paced(&any, Pacing::Stock).await;
        let sink = create_rejecting_sink(&any, &receiver).await;
        field.put("sensors:1", 1);
        let scim_expiry = create_provider(&cluster).await;
        let body = json!({"name": "prometheus", "role": "monitor", "valid_for_ms": 86_400_000});
        let token = any.create("/access/tokens", &body).await;

        let info = |name| {
            format!(
                "peat_sink_info{{name=\"{name}\",org=\"acme\",sink=\"{sink}\",type=\"Webhook\"}}"
            )
        };
        let expiry = |labels| format!("peat_token_expiry_timestamp_seconds{{{labels}}}");
        let expected = [
            (info("billing"), 1.0),
            (format!("peat_sink_dead_letters{{org=\"acme\",sink=\"{sink}\"}}"), 1.0),
            (expiry(r#"kind="api",name="prometheus",org="""#), seconds(&token["expires_at"])),
            (expiry(r#"kind="scim",name="cards",org="acme""#), scim_expiry),
            ("peat_peer_ca_expiry_timestamp_seconds".to_owned(), CA_EXPIRY),
            ("peat_tokens_expiring".to_owned(), 1.0),
            ("peat_crls_failing".to_owned(), 1.0),
        ];
        on_every_node(&cluster, "the expected values", |metrics| {
            expected.iter().all(|(series, expected)| value(metrics, series) == Some(*expected))
        })
        .await;
        alerts_and_panels_use_exported_metrics(&cluster, &pod, &text(&token, "secret")).await;
        totals_and_process_metrics_need_no_token(&cluster, started_s).await;
        a_scrape_reports_when_its_own_secret_expires(&cluster.api(0), &token).await;

        let path = format!("/orgs/acme/sinks/{sink}");
        any.patch(&path, &json!({"name": "invoices"})).await;
        let leader = cluster.leader().await;
        wait_for("another leader", TIMEOUT, || async {
            let response =
                cluster.api(leader).send(Method::POST, "/cluster/transfer", None, &[]).await?;
            if cluster.leader().await == leader { Err(response.body) } else { Ok(()) }
        })
        .await;
        on_every_node(&cluster, "the new name, and leader metrics only on the leader", |metrics| {
            let leads = value(metrics, "peat_cluster_is_leader");
            value(metrics, &info("invoices")).is_some()
                && !metrics.contains("billing")
                && metrics.contains("peat_cdc_lag_seconds{") == (leads == Some(1.0))
                && value(metrics, "peat_mesh_formations") == leads
                && value(metrics, "peat_mesh_links") <= leads
        })
        .await;
        wait_for("the deletion", TIMEOUT, || async {
            let response = any.send(Method::DELETE, &path, None, &[]).await?;
            if [204, 404].contains(&response.status) { Ok(()) } else { Err(response.body) }
        })
        .await;
        on_every_node(&cluster, "no series of the deleted sink and token", |metrics| {
            !metrics.contains(&sink)
                && !metrics.contains("name=\"prometheus\"")
                && value(metrics, "peat_sink_dead_letters_all") == Some(0.0)
        })
        .await;
    });
}

/// Starts a pod with a key provider and backups. It serves metrics while it waits for its StatefulSet.
fn start_pod(kubernetes: &KubernetesMock) -> Cluster {
    let mut pod = Cluster::prepare(1);
    let account = pod.directory().to_owned();
    certificates::write(&account, "namespace", NAMESPACE);
    certificates::write(&account, "token", TOKEN);
    fs::copy(account.join(CA), account.join("ca.crt")).expect("a CA file");
    pod.set("PEAT_DISCOVER", &pod.nodes[0].peer_address());
    pod.nodes[0].unset("PEAT_INITIAL_PEERS");
    pod.set("PEAT_NODE_NAME", "gw-0");
    pod.set("PEAT_STATEFUL_SET", "gw");
    pod.set("PEAT_KUBERNETES_URL", &kubernetes.url);
    pod.set("PEAT_KUBERNETES_ACCOUNT_DIR", cli::text(&account));
    pod.set("PEAT_VAULT_ADDR", &format!("http://127.0.0.1:{}", ports::free()));
    pod.set("PEAT_VAULT_TOKEN", "unused-vault-token");
    pod.set("PEAT_BACKUP_DIR", cli::text(&account.join("backups")));
    pod.start_all();
    pod
}

/// Creates the sink `billing`, whose first event becomes a dead letter, and returns its ID.
async fn create_rejecting_sink(api: &Api, receiver: &Receiver) -> String {
    receiver.trust(SIGNING_SECRET);
    receiver.reject(Some("sensors:1"));
    let sink = json!({
        "name": "billing", "sink_type": {"Webhook": {"url": receiver.url}}, "attempts_max": 1,
        "credentials": {"signing_secret": SIGNING_SECRET},
    });
    text(&api.create("/orgs/acme/sinks", &sink).await, "sink_id")
}

/// Creates a provider whose CRL is missing, and returns when its SCIM token expires.
async fn create_provider(cluster: &Cluster) -> f64 {
    let provider = json!({
        "idp_id": "cards", "kind": "certificate",
        "authorities_pem": fs::read_to_string(cluster.directory().join(CA)).expect("a CA file"),
        "crl_urls": [format!("http://127.0.0.1:{}/cards.crl", ports::free())],
    });
    cluster.any().create("/orgs/acme/idps", &provider).await;
    seconds(&cluster.any().create("/access/scim/acme:cards", &json!({})).await["expires_at"])
}

async fn alerts_and_panels_use_exported_metrics(cluster: &Cluster, pod: &Cluster, secret: &str) {
    let read = |name| {
        fs::read_to_string(root().join("chart/peat-gateway/files").join(name)).expect("readable")
    };
    let queries = read("alerts.yaml") + &read("dashboard.json");
    let words = queries.split(|next: char| !next.is_ascii_alphanumeric() && next != '_');
    let used = words.filter(|word| word.starts_with("peat_") || word.starts_with("process_"));
    let unconditional = definitions().into_iter().filter(|metric| metric.reported_by == "All");
    let unconditional =
        unconditional.map(|metric| metric.name).filter(|name| *name != "peat_storage_sync_seconds");
    let wanted: BTreeSet<_> = used.chain(unconditional).collect();
    wait_for("every metric of the alerts and the dashboard", TIMEOUT, || async {
        let mut output = pod.api(0).get("/metrics").await?.body;
        for node in 0..cluster.nodes.len() {
            output += &scrape(&cluster.api(node), secret).await?.body;
        }
        let exported: BTreeSet<_> =
            output.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
        let missing: Vec<_> = wanted.difference(&exported).collect();
        if !missing.is_empty() {
            return Err(format!("{missing:?} are missing"));
        }
        let documented: Vec<_> =
            definitions().iter().map(|one| format!("{} {}", one.name, type_name(one))).collect();
        for family in output.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
            assert!(documented.iter().any(|one| one == family), "{family} is not in the catalog");
        }
        Ok(())
    })
    .await;
}

async fn totals_and_process_metrics_need_no_token(cluster: &Cluster, started_s: f64) {
    let client = reqwest::Client::builder().no_proxy().build().expect("a client");
    let response = client.get(format!("{}/metrics", cluster.nodes[0].url())).send().await;
    let metrics = response.expect("a response").text().await.expect("a body");
    for hidden in ["acme", "billing", "prometheus", SCRAPE_EXPIRY] {
        assert!(!metrics.contains(hidden), "{hidden} in\n{metrics}");
    }
    let build = format!("version=\"{}\"}} 1", env!("CARGO_PKG_VERSION"));
    assert!(
        metrics.lines().any(|line| line.starts_with("peat_build_info{") && line.ends_with(&build))
    );
    let now_s = (now_ms() / 1000) as f64;
    for (series, range) in [
        ("peat_sink_dead_letters_all", 1.0..=1.0),
        ("peat_sinks{state=\"off\"}", 0.0..=0.0),
        ("process_cpu_seconds_total", 0.01..=1e4),
        ("process_resident_memory_bytes", 1e7..=1e10),
        ("process_threads", 2.0..=1e3),
        ("process_open_fds", 10.0..=1e3),
        // The kernel reports the boot time in whole seconds.
        ("process_start_time_seconds", started_s - 5.0..=now_s + 5.0),
    ] {
        let found = value(&metrics, series);
        assert!(found.is_some_and(|found| range.contains(&found)), "{series} is {found:?}");
    }
}

/// A rotation extends the token, but a scraper that still has the old secret is about to be rejected.
async fn a_scrape_reports_when_its_own_secret_expires(api: &Api, token: &Value) {
    let path = format!("/access/tokens/{}", text(token, "api_token_id"));
    let rotated = api.create(&format!("{path}/rotate"), &json!({"overlap_ms": 600_000})).await;
    for (holder, field) in [(token, "previous_valid_until"), (&rotated, "expires_at")] {
        wait_for(field, TIMEOUT, || async {
            let found = value(&scrape(api, &text(holder, "secret")).await?.body, SCRAPE_EXPIRY);
            if found == Some(seconds(&rotated[field])) { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await;
    }
    wait_for("the deleted token to fail the scrape", TIMEOUT, || async {
        api.send(Method::DELETE, &path, None, &[]).await?;
        let response = scrape(api, &text(&rotated, "secret")).await?;
        if response.status == 401 { Ok(()) } else { Err(response.body) }
    })
    .await;
}

async fn on_every_node(cluster: &Cluster, what: &str, holds: impl Fn(&str) -> bool) {
    for api in (0..cluster.nodes.len()).map(|node| cluster.api(node)) {
        wait_for(what, TIMEOUT, || async {
            let response = api.get("/metrics").await?;
            if response.status == 200 && holds(&response.body) {
                Ok(())
            } else {
                Err(response.body)
            }
        })
        .await;
    }
}

async fn scrape(api: &Api, secret: &str) -> Result<ApiResponse, String> {
    api.send(Method::GET, "/metrics", None, &[("authorization", &format!("Bearer {secret}"))]).await
}

fn value(metrics: &str, series: &str) -> Option<f64> {
    metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

fn seconds(unix_ms: &Value) -> f64 {
    (unix_ms.as_u64().expect("a time") / 1000) as f64
}
