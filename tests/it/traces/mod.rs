//! Traces of writes and changes, as a real OpenTelemetry collector receives them (ADR 0060).

mod collector;
mod configuration;

use std::cell::Cell;
use std::time::Duration;

use axum::http::StatusCode;
use peat_gateway_mesh::node::Pacing;
use reqwest::Method;
use serde_json::{Value, json};

use self::collector::{Collector, Span, TlsProxy};
use crate::support::api::Api;
use crate::support::certificates::{self, TestCa};
use crate::support::cluster::{ADMIN_TOKEN, CLUSTER_TOKEN, Cluster, KEK};
use crate::support::deliveries::create_file_and_webhook;
use crate::support::device_fleet::DeviceFleet;
use crate::support::webhook::Receiver;
use crate::support::{self, wait_for};

/// Appears in bodies, paths, queries and documents, and must not appear in any span.
const CANARY: &str = "canary-content";
/// The span ID in the `traceparent` of every request.
const CALLER: &str = "00f067aa0ba902b7";
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn writes_and_changes_are_traced_across_nodes_and_into_sinks() {
    support::runtime().block_on(async {
        let Some(collector) = Collector::start().await else { return };
        let (mut cluster, http_proxy) = start_cluster(&collector).await;
        let device = DeviceFleet::start_paced(&cluster.any(), Pacing::Unlimited).await;

        writes_continue_the_callers_trace(&cluster, &collector).await;
        only_valid_and_sampled_parents_are_continued(&cluster, &collector).await;
        changes_are_followed_to_each_sink(&cluster, &collector, &device).await;
        drop(device);

        let exported = collector.text();
        for private in [CANARY, ADMIN_TOKEN, CLUSTER_TOKEN, KEK, "whsec_"] {
            assert!(!exported.contains(private), "a span contains {private}");
        }
        assert!(http_proxy.text().contains("\r\nx-api-key: canary key=1\r\n"));
        assert!(!logs(&cluster).contains("canary key"));
        assert!(!exported.contains("/readyz"), "probes aren't traced");
        cluster.nodes.iter_mut().for_each(support::cluster::NodeProcess::kill);
        sampler_applies_and_the_last_spans_are_flushed(&collector).await;
    });
}

/// Starts nodes that export over HTTP with TLS, over gRPC with TLS, and over plaintext gRPC. The first logs JSON.
async fn start_cluster(collector: &Collector) -> (Cluster, TlsProxy) {
    let mut cluster = Cluster::prepare(3);
    cluster.relax_timeouts();
    let authority = TestCa::new("collector");
    let directory = cluster.directory().to_owned();
    let client = authority.sign(2100);
    for (option, text) in [
        ("CERTIFICATE", &authority.pem),
        ("CLIENT_CERTIFICATE", &client.cert),
        ("CLIENT_KEY", &client.key),
    ] {
        certificates::write(&directory, option, &format!("\u{feff}{}", text.replace('\n', "\r\n")));
        let path = directory.join(option).display().to_string();
        cluster.set(&format!("OTEL_EXPORTER_OTLP_{option}"), &path);
    }
    cluster.set("OTEL_EXPORTER_OTLP_HEADERS", "x-tenant=a, X-Api-Key = canary%20key=1");
    cluster.set("OTEL_RESOURCE_ATTRIBUTES", "service.name=replaced,site=north%2Ceast");
    cluster.set("OTEL_SERVICE_NAME", "gateway-under-test");
    cluster.set("OTEL_BSP_SCHEDULE_DELAY", "20");
    cluster.set("PEAT_LOG", "info,openraft=error,peat_gateway_api::layers=debug");
    let http_proxy = TlsProxy::start(&authority, collector.http_port).await;
    let grpc_proxy = TlsProxy::start(&authority, collector.grpc_port).await;
    cluster.nodes[0].set("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("{}/", http_proxy.url));
    cluster.nodes[0].set("PEAT_LOG_FORMAT", "json");
    cluster.nodes[1].set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &grpc_proxy.url);
    cluster.nodes[1].set("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
    let plaintext = format!("127.0.0.1:{}", collector.grpc_port);
    cluster.nodes[2].set("OTEL_EXPORTER_OTLP_ENDPOINT", &plaintext);
    cluster.nodes[2].set("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", " \"GRPC\"\r");
    cluster.nodes[2].set("OTEL_EXPORTER_OTLP_INSECURE", "true");
    cluster.start_all();
    cluster.wait_ready().await;
    (cluster, http_proxy)
}

fn logs(cluster: &Cluster) -> String {
    cluster.nodes.iter().map(|node| std::fs::read_to_string(&node.log).expect("a log")).collect()
}

fn named<'a>(spans: &'a [Span], name: &'a str) -> impl Iterator<Item = &'a Span> {
    spans.iter().filter(move |span| span.name == name)
}

/// Returns a span and those of its ancestors that have arrived, outermost first.
fn ancestry(spans: &[Span], span: &Span) -> Vec<Span> {
    let parent = spans.iter().find(|other| other.trace == span.trace && other.id == span.parent);
    let mut line = parent.map(|parent| ancestry(spans, parent)).unwrap_or_default();
    line.push(span.clone());
    line
}

/// Sends a GET that works without a leader, and returns its request ID.
async fn get(api: &Api, traceparents: &[&str]) -> String {
    let headers: Vec<_> = traceparents.iter().map(|value| ("traceparent", *value)).collect();
    let response =
        api.send(Method::GET, "/openapi.json", None, &headers).await.expect("a response");
    assert_eq!(response.status, 200);
    response.header("x-request-id").expect("a request ID").to_owned()
}

fn of_request(spans: &[Span], id: &str) -> Option<Span> {
    let is_match = |span: &&Span| span.attributes.get("peat.request.id").is_some_and(|at| at == id);
    spans.iter().find(is_match).cloned()
}

async fn writes_continue_the_callers_trace(cluster: &Cluster, collector: &Collector) {
    let mut forwarded = 0;
    for position in 0..cluster.nodes.len() {
        let api = cluster.api(position);
        let trace = format!("{:032x}", position + 1);
        let traceparent = format!("00-{trace}-{CALLER}-01");
        let index = wait_for("an acknowledged write", LIMIT, || async {
            let body = json!({ "display_name": CANARY });
            let headers = [("traceparent", &*traceparent)];
            let response = api.send(Method::PATCH, "/orgs/acme", Some(&body), &headers).await?;
            let index = response.header("x-peat-index").filter(|_| response.status == 200);
            index.map(str::to_owned).ok_or_else(|| response.body.clone())
        })
        .await;
        let is_of_write = |span: &&Span| {
            span.trace == trace && span.attributes.get("peat.raft.index") == Some(&index)
        };
        let (line, commit) = collector
            .wait_for("the spans of a write", |spans| {
                let line = ancestry(spans, named(spans, "raft.apply").find(is_of_write)?);
                let commit = named(spans, "raft.commit").find(is_of_write)?.clone();
                (line[0].parent == CALLER).then_some((line, commit))
            })
            .await;
        let request = &line[0];
        let apply = &line[line.len() - 1];
        let names: Vec<_> = line[1..].iter().map(|span| span.name.as_str()).collect();
        let node = |span: &Span| span.attributes["service.instance.id"].clone();
        if node(apply) == node(request) {
            assert_eq!(names, ["raft.apply"]);
        } else {
            assert_eq!(names, ["cluster.forward", "cluster.propose", "raft.apply"]);
            forwarded += 1;
        }
        assert_eq!((&commit.parent, commit.time_ns.1), (&apply.parent, apply.time_ns.0));
        assert_eq!(request.name, "PATCH /orgs/{org_id}");
        assert_eq!(node(request), format!("node-{}", position + 1));
        let attributes = ["http.response.status_code", "service.name", "site"];
        let attributes = attributes.map(|key| request.attributes[key].as_str());
        assert_eq!(attributes, ["200", "gateway-under-test", "north,east"]);

        let log = std::fs::read_to_string(&cluster.nodes[position].log).expect("a log");
        let line = log.lines().find(|line| line.contains(&request.id)).expect("a log line");
        if position == 0 {
            let line: Value = serde_json::from_str(line).expect("JSON");
            assert_eq!((&line["trace_id"], &line["span_id"]), (&json!(trace), &json!(request.id)));
        } else {
            assert!(line.ends_with(&format!(" trace_id={trace} span_id={}", request.id)), "{line}");
        }
    }
    assert!(forwarded > 0);
}

async fn only_valid_and_sampled_parents_are_continued(cluster: &Cluster, collector: &Collector) {
    let api = cluster.api(2);
    let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
    get(&api, &[&format!("00-{trace}-{CALLER}-00")]).await;
    assert!(logs(cluster).contains(&format!("trace_id={trace}")), "unsampled requests log the ID");
    for path in [format!("/{CANARY}"), format!("/orgs/{CANARY}?token={CANARY}")] {
        api.get(&path).await.expect("a response");
    }
    let valid = format!("00-{trace}-{CALLER}-01");
    let malformed =
        [CANARY.to_owned(), valid.to_uppercase(), valid.replace(CALLER, &"0".repeat(16))];
    let mut requests = vec![get(&api, &[&valid, &valid]).await];
    for traceparent in &malformed {
        requests.push(get(&api, &[traceparent]).await);
    }
    for id in requests {
        let span = collector.wait_for("a new trace", |spans| of_request(spans, &id)).await;
        assert_eq!(span.parent, "");
    }
    assert!(collector.spans().iter().all(|span| span.trace != trace));
}

async fn changes_are_followed_to_each_sink(
    cluster: &Cluster,
    collector: &Collector,
    device: &DeviceFleet,
) {
    let api = cluster.any();
    let receiver = Receiver::start().await;
    let sinks = create_file_and_webhook(&api, &receiver).await;
    // A new leader doesn't know the traces of earlier changes, so every poll writes new ones.
    let written = Cell::new(0);
    let write = || {
        for _ in 0..4 {
            device.put(&format!("sensors:{CANARY}-{}", written.replace(written.get() + 1)), CANARY);
        }
    };
    let complete = |spans: &[Span], append: &Span| {
        let child = |span: &&Span| span.parent == append.id && !span.is_error;
        let delivery = |sink: &str| {
            let mut deliveries = named(spans, "sink.deliver").filter(child);
            deliveries.find(|span| sinks[sink] == span.attributes["peat.sink.id"]).cloned()
        };
        // The changes of a group commit link to the one whose trace has the commit.
        let shared = append.links.first().unwrap_or(&append.id);
        for name in ["raft.commit", "raft.apply"] {
            named(spans, name).find(|span| span.parent == *shared)?;
        }
        delivery("file")?;
        Some(ancestry(spans, &delivery("webhook")?)).filter(|line| line[0].parent.is_empty())
    };
    for is_linked in [false, true] {
        let line = collector
            .wait_for("a change in both sinks", |spans| {
                let appends = named(spans, "journal.append");
                let mut appends = appends.filter(|span| span.links.is_empty() != is_linked);
                appends.find_map(|append| complete(spans, append)).or_else(|| {
                    write();
                    None
                })
            })
            .await;
        let names: Vec<_> = line.iter().map(|span| span.name.as_str()).collect();
        assert_eq!(names, ["mesh.receive", "journal.append", "sink.deliver"]);
        assert_eq!(line[0].attributes["peat.app.id"], "field");
        let delivery = &line[2];
        let requests = receiver.requests();
        let traceparent = format!("00-{}-{}-01", delivery.trace, delivery.id);
        let sent = requests.iter().find(|sent| sent.0.get("traceparent") == Some(&traceparent));
        let (_, body) = sent.expect("the webhook has the span's context");
        assert!(body.contains(&delivery.attributes["peat.event.id"]), "{body}");
    }

    receiver.fail(Some(StatusCode::INTERNAL_SERVER_ERROR));
    let failed = collector
        .wait_for("a failed delivery that is logged with its span", |spans| {
            write();
            let logs = logs(cluster);
            let mut deliveries = named(spans, "sink.deliver");
            deliveries.find(|span| span.is_error && logs.contains(&span.id)).cloned()
        })
        .await;
    assert_eq!(failed.attributes["http.response.status_code"], "500");
}

async fn sampler_applies_and_the_last_spans_are_flushed(collector: &Collector) {
    let mut cluster = Cluster::prepare(1);
    let url = format!("http://127.0.0.1:{}/v1/traces", collector.http_port);
    cluster.set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &url);
    cluster.set("OTEL_TRACES_SAMPLER", "ParentBased_TraceIdRatio");
    cluster.set("OTEL_TRACES_SAMPLER_ARG", "0");
    cluster.set("OTEL_BSP_SCHEDULE_DELAY", "3600000");
    // On a busy machine, the flush may exceed its timeout.
    for _ in 0..10 {
        cluster.start_all();
        cluster.wait_ready().await;
        let unsampled = get(&cluster.api(0), &[]).await;
        let sampled = get(&cluster.api(0), &[&format!("00-{:032x}-{CALLER}-01", 9)]).await;
        assert!(cluster.nodes[0].stop().is_some_and(|status| status.success()));
        let log = logs(&cluster);
        assert!(!log.contains("fallback"), "{log}");
        if log.rsplit("exporting traces").next().is_some_and(|run| run.contains("opentelemetry")) {
            continue;
        }
        let span = collector.wait_for("the last span", |spans| of_request(spans, &sampled)).await;
        assert_eq!(span.attributes["service.name"], "peat-gateway");
        return assert!(of_request(&collector.spans(), &unsampled).is_none());
    }
    panic!("every flush timed out");
}
