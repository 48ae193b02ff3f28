//! Certificates and tokens are reloaded while the nodes keep serving clients.

use std::time::Duration;

use crate::support::api::Api;
use crate::support::certificates::{self, CA, CERT, TestCa};
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::runbook::run_page_in;
use crate::support::steady::SteadyLoad;
use crate::support::{self, wait_for};

/// Number of writers, and also of readers.
const CLIENTS: usize = 6;
/// Timeout for a node to detect a changed file, sized for a busy machine.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the Unix time at the start of `year`. Accurate for the years used here.
fn year_start(year: i64) -> i64 {
    let leap_days = (1972..year).step_by(4).filter(|y| y % 100 != 0 || y % 400 == 0).count() as i64;
    ((year - 1970) * 365 + leap_days) * 86_400
}

/// Reads one value from a node's metrics.
async fn metric(api: &Api, line_start: &str) -> Result<i64, String> {
    let text = api.get("/metrics").await?.body;
    let line = text.lines().find(|line| line.starts_with(line_start));
    let value = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    value.ok_or_else(|| format!("no metric {line_start}"))
}

/// Waits until a metric has the expected value on every node.
async fn wait_metric(cluster: &Cluster, line_start: &str, expected: impl Fn(i64) -> bool) {
    for position in 0..cluster.nodes.len() {
        let api = cluster.api(position);
        wait_for(&format!("{line_start} on node {}", position + 1), RELOAD_TIMEOUT, || async {
            let value = metric(&api, line_start).await?;
            if expected(value) { Ok(()) } else { Err(value.to_string()) }
        })
        .await;
    }
}

/// Waits until no node reports a rejected certificate file.
async fn wait_accepted(cluster: &Cluster) {
    wait_metric(cluster, REJECTED, |value| value == 0).await;
}

const REJECTED: &str = "peat_file_refused{what=\"peer_certificates\"}";
const DONE: &str = "peat_file_reloads_total{result=\"done\",what=\"peer_certificates\"}";
const EXPIRES: &str = "peat_peer_certificate_expiry_timestamp_seconds";

#[test]
fn ca_and_certificates_are_rotated_under_load_and_no_request_fails() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_RELOAD_CHECK_MS", "200");
        let root = cluster.directory().to_owned();
        let old = TestCa::new("old");
        let new = TestCa::new("new");
        certificates::write(&root, CA, &old.pem);
        old.sign(2090).write(&root);
        cluster.start_all();
        cluster.wait_ready().await;
        wait_metric(&cluster, EXPIRES, |at| at == year_start(2090)).await;
        let urls: Vec<_> = cluster.nodes.iter().map(|node| node.url()).collect();
        let steady = SteadyLoad::start(&urls, CLIENTS).await;

        // Both CAs are trusted before any node has a certificate from the new CA.
        certificates::write(&root, CA, &format!("{}{}", old.pem, new.pem));
        wait_metric(&cluster, DONE, |count| count == 1).await;
        steady.wait_progress(50).await;
        new.sign(2091).write(&root);
        wait_metric(&cluster, EXPIRES, |at| at == year_start(2091)).await;
        steady.wait_progress(50).await;
        // Unusable files are rejected and reported, and the current certificates stay in use.
        certificates::write(&root, CERT, "garbage");
        wait_rejected(&cluster, "no certificate in PEM form").await;
        steady.wait_progress(50).await;
        new.sign(2001).write(&root);
        wait_rejected(&cluster, "expired").await;
        steady.wait_progress(50).await;
        new.sign(2092).write(&root);
        wait_metric(&cluster, EXPIRES, |at| at == year_start(2092)).await;
        wait_accepted(&cluster).await;
        certificates::write(&root, CA, &new.pem);
        wait_metric(&cluster, DONE, |count| count >= 4).await;
        wait_accepted(&cluster).await;
        steady.wait_progress(50).await;
        steady.check("the rotation");
        steady.finish(&cluster.any()).await;

        // A restarted node trusts only the new CA, so it can rejoin only if the other nodes present
        // their new certificates.
        for position in 0..3 {
            let stopped = cluster.nodes[position].stop();
            assert!(stopped.is_some_and(|status| status.success()));
            cluster.nodes[position].start();
            cluster.wait_ready().await;
        }
        cluster.wait_equal().await;
    });
}

/// Waits until every node rejects the files and reports the reason.
async fn wait_rejected(cluster: &Cluster, why: &str) {
    for position in 0..cluster.nodes.len() {
        let api = cluster.api(position);
        wait_for("the rejection", RELOAD_TIMEOUT, || async {
            let health = api.get_json("/health").await?;
            let is_reported =
                health["problems"].to_string().to_lowercase().contains(&why.to_lowercase());
            let degraded = health["status"] == "degraded";
            if is_reported && degraded { Ok(()) } else { Err(health.to_string()) }
        })
        .await;
    }
    wait_metric(cluster, REJECTED, |value| value == 1).await;
    for node in &cluster.nodes {
        node.wait_logged("failed to reload file; keeping the previous version").await;
    }
}

#[test]
fn admin_token_is_replaced_without_a_restart_and_without_a_gap() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_RELOAD_CHECK_MS", "3600000");
        let path = cluster.directory().join("admin-token");
        let next = "another-admin-token-5af0";
        std::fs::write(&path, ADMIN_TOKEN).expect("the token's file");
        cluster.nodes[0].unset("PEAT_ADMIN_TOKEN");
        cluster.nodes[0].set("PEAT_ADMIN_TOKEN_FILE", &path.display().to_string());
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.api(0);
        let status = async |token: &str| {
            let bearer = format!("Bearer {token}");
            let headers = [("authorization", bearer.as_str())];
            let response = api.send(reqwest::Method::GET, "/orgs", None, &headers).await;
            response.expect("a response").status
        };
        assert_eq!((status(ADMIN_TOKEN).await, status(next).await), (200, 401));

        std::fs::write(&path, format!("{ADMIN_TOKEN}\n{next}\n")).expect("the token's file");
        cluster.nodes[0].send_sighup();
        wait_for("the second token", RELOAD_TIMEOUT, || async {
            if status(next).await == 200 { Ok(()) } else { Err("rejected") }
        })
        .await;
        assert_eq!(status(ADMIN_TOKEN).await, 200);

        std::fs::write(&path, "short").expect("the token's file");
        cluster.nodes[0].send_sighup();
        let rejected = "peat_file_refused{what=\"admin_token\"} 1";
        wait_for("the rejection", RELOAD_TIMEOUT, || async {
            let text = api.get("/metrics").await?.body;
            if text.contains(rejected) { Ok(()) } else { Err("not rejected".to_owned()) }
        })
        .await;
        assert_eq!((status(ADMIN_TOKEN).await, status(next).await), (200, 200));

        std::fs::write(&path, next).expect("the token's file");
        cluster.nodes[0].send_sighup();
        wait_for("the first token to be rejected", RELOAD_TIMEOUT, || async {
            if status(ADMIN_TOKEN).await == 401 { Ok(()) } else { Err("still accepted") }
        })
        .await;
        assert_eq!(status(next).await, 200);
    });
}

#[test]
fn page_on_certificates_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in("../reference/by-hand/certificates.md", directory.path(), &[]);
}
