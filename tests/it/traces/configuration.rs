//! Tracing that is off, misconfigured, or without a working collector.

use std::time::Duration;

use serde_json::json;
use tokio::net::TcpListener;

use super::collector::TlsProxy;
use super::{LIMIT, get, logs};
use crate::support::certificates::TestCa;
use crate::support::cli::finish;
use crate::support::cluster::{ADMIN_TOKEN, Cluster, NodeProcess, command};
use crate::support::{self, ports, wait_for};

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

fn has_export_threads(node: &NodeProcess) -> bool {
    let threads = format!("/proc/{}/task", node.pid().expect("the node is running"));
    std::fs::read_dir(threads).expect("its threads").flatten().any(|thread| {
        let name = std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        name.starts_with("otlp") || name.starts_with("OpenTelemetry")
    })
}

#[test]
fn broken_collectors_delay_nothing_and_disabled_tracing_runs_nothing() {
    support::runtime().block_on(async {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let silent_url = format!("http://{}", silent.local_addr().expect("its address"));
        let untrusted = TlsProxy::start(&TestCa::new("unknown"), ports::free()).await;
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("OTEL_BSP_SCHEDULE_DELAY", "10");
        cluster.set(ENDPOINT, &silent_url);
        cluster.nodes[0].set("OTEL_EXPORTER_OTLP_TIMEOUT", "3600000");
        cluster.nodes[0].set("OTEL_BSP_MAX_QUEUE_SIZE", "4");
        let ca = cluster.directory().join("ca.pem").display().to_string();
        cluster.nodes[1].set("OTEL_EXPORTER_OTLP_CERTIFICATE", &ca);
        cluster.nodes[1].set(ENDPOINT, &format!("{}/canary-key", untrusted.url));
        cluster.nodes[2].set("OTEL_SDK_DISABLED", "TRUE");
        cluster.start_all();
        cluster.wait_ready().await;

        get(&cluster.api(1), &[]).await;
        let stuck = cluster.api(0);
        stuck.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let accepted = tokio::time::timeout(LIMIT, silent.accept()).await;
        let _unanswered = accepted.expect("an export").expect("its connection");
        // More spans than the queue holds, while the export is stuck.
        for number in 0..3 {
            stuck.patch("/orgs/acme", &json!({ "display_name": number.to_string() })).await;
        }
        cluster.nodes[0].wait_logged("dropped a Span").await;
        cluster.nodes[1].wait_logged("failed to export traces").await;
        let attempts = untrusted.connections();
        wait_for("more failed exports", LIMIT, || async {
            get(&cluster.api(1), &[]).await;
            if untrusted.connections() > attempts + 8 { Ok(()) } else { Err("too few") }
        })
        .await;
        let log = logs(&cluster);
        let warnings: Vec<_> = log.lines().filter(|line| line.contains("export traces")).collect();
        assert!(matches!(warnings[..], [line] if line.contains("UnknownIssuer")), "{warnings:?}");
        assert_eq!(log.matches("dropped a Span").count(), 1);
        assert!(!log.contains("canary-key"));

        let threads: Vec<_> = cluster.nodes.iter().map(has_export_threads).collect();
        assert_eq!(threads, [true, true, false]);
        cluster.nodes[0].terminate();
        assert!(cluster.nodes[0].wait_exit(Duration::from_secs(60)).await.success());
    });
}

#[test]
fn invalid_endpoints_headers_and_certificates_are_rejected_unless_tracing_is_off() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let run = |arguments: &[&str], variables: &[(&str, &str)]| {
        let mut gateway = command();
        gateway.args(arguments).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        gateway.env("PEAT_GATEWAY_DATA_DIR", directory.path()).envs(variables.iter().copied());
        finish(gateway)
    };
    let invalid = [
        ("OTEL_EXPORTER_OTLP_HEADERS", "Authorization: canary"),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", "/dev/null"),
        ("OTEL_EXPORTER_OTLP_CLIENT_KEY", "/dev/null"),
    ];
    let with = |more: &[(&'static str, &'static str)]| [&invalid[..], more].concat();
    for arguments in [&["serve"][..], &["config", "check"]] {
        let variables = with(&[(ENDPOINT, "http://user:canary@127.0.0.1")]);
        let stderr = run(arguments, &variables).failed(78);
        for name in invalid.iter().map(|(name, _)| name).chain([&ENDPOINT]) {
            assert!(stderr.contains(&format!("- {name} ")), "{name} is missing in {stderr}");
        }
        assert!(!stderr.contains("canary"), "{stderr}");
    }
    for variable in [
        (ENDPOINT, "127.0.0.1:4318"),
        ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "\"a=canary,b=canary\""),
        ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "a=canary%0Ab"),
    ] {
        let variables = [("OTEL_TRACES_EXPORTER", "otlp"), variable];
        let stderr = run(&["config", "check"], &variables).failed(78);
        assert!(stderr.contains(&format!("- {} ", variable.0)), "{stderr}");
        assert!(!stderr.contains("canary"), "{stderr}");
    }
    for off in [&[(ENDPOINT, " ")][..], &[(ENDPOINT, "x"), ("OTEL_TRACES_EXPORTER", "none")]] {
        let output = run(&["config", "check"], &with(off));
        assert_eq!(output.code, 0, "{output:?}");
    }
}

#[test]
fn unknown_choices_and_invalid_numbers_are_ignored_with_a_warning() {
    let ignored = [
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "10s"),
        ("OTEL_RESOURCE_ATTRIBUTES", "north"),
        ("OTEL_TRACES_SAMPLER_ARG", "5%"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "0"),
        ("OTEL_TRACES_EXPORTER", "zipkin"),
        ("OTEL_SDK_DISABLED", "1"),
    ];
    let directory = tempfile::tempdir().expect("a temporary directory");
    for (sampler, unnamed) in
        [("traceidratio", "OTEL_TRACES_SAMPLER"), ("xray", "OTEL_TRACES_SAMPLER_ARG")]
    {
        let mut check = command();
        check.args(["config", "check"]).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        check.env("PEAT_GATEWAY_DATA_DIR", directory.path()).env(ENDPOINT, "http://127.0.0.1:9");
        check.envs(ignored).env("OTEL_TRACES_SAMPLER", sampler);
        let stderr = finish(check).failed(0);
        for name in ignored.iter().map(|(name, _)| *name).chain(["OTEL_TRACES_SAMPLER"]) {
            assert_eq!(
                stderr.contains(&format!("ignoring {name},")),
                name != unnamed,
                "{name}: {stderr}"
            );
        }
    }

    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.set(ENDPOINT, &format!("http://127.0.0.1:{}", ports::free()));
        for (name, value) in ignored {
            cluster.set(name, value);
        }
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.nodes[0].wait_logged("ignoring OTEL_TRACES_EXPORTER").await;
        assert!(has_export_threads(&cluster.nodes[0]));
    });
}
