//! Large revocation lists: downloaded or imported, kept across restarts, and never ignored.

use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};

use super::card_issuer::{CardIssuer, Serving};
use super::{TIMEOUT, assert_response};
use crate::support::api::{Api, ApiResponse};
use crate::support::cli::{CommandOutput, run, text};
use crate::support::cluster::Cluster;
use crate::support::{self, wait_for};

const DAY_S: i64 = 86_400;
const GOOD: u32 = u32::MAX;
const PROVIDER: &str = "/orgs/acme/idps/cards";
/// Maximum growth of a node's peak memory while it reads a CRL of any size.
const MEMORY_GROWTH_KIB_MAX: u64 = 48 << 10;

/// Starts a cluster that accepts forwarded certificates, with a `best_effort` provider for the CA.
async fn site(nodes: usize, issuer: &CardIssuer) -> Cluster {
    let mut cluster = Cluster::prepare(nodes);
    cluster.relax_timeouts();
    cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
    cluster.set("PEAT_TRUSTED_PROXIES", "127.0.0.1");
    cluster.set("PEAT_CLIENT_CERTIFICATE_HEADER", "X-Forwarded-Client-Cert");
    cluster.start_all();
    cluster.wait_ready().await;
    cluster.any().create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
    let provider = json!({
        "idp_id": "cards", "kind": "certificate", "authorities_pem": issuer.pem, "revocation": "best_effort",
    });
    cluster.any().create("/orgs/acme/idps", &provider).await;
    cluster
}

async fn sign_in(api: &Api, card: &str) -> ApiResponse {
    let header = format!("Hash=00;Cert=\"{card}\"");
    let headers = [("x-forwarded-client-cert", header.as_str())];
    api.send(Method::POST, "/session/token/acme:cards", None, &headers).await.expect("a response")
}

async fn wait_for_sign_in(api: &Api, card: &str, status: u16, words: &str) {
    wait_for(&format!("{status} with {words:?}"), TIMEOUT, || async {
        let response = sign_in(api, card).await;
        let is_expected = response.status == status && response.body.contains(words);
        if is_expected { Ok(()) } else { Err(response) }
    })
    .await;
}

async fn wait_for_text(api: &Api, path: &str, words: &str, is_present: bool) {
    wait_for(&format!("{words:?} in {path}: {is_present}"), TIMEOUT, || async {
        let body = api.get(path).await?.body;
        if body.contains(words) == is_present { Ok(()) } else { Err(body) }
    })
    .await;
}

/// Downloads each CRL again, and returns the findings.
async fn check(api: &Api) -> Value {
    api.create(&format!("{PROVIDER}/check"), &json!({})).await
}

fn idp(cluster: &Cluster, node: usize, arguments: &[&str]) -> CommandOutput {
    let url = cluster.nodes[node].url();
    tokio::task::block_in_place(|| {
        run(&[&["idp"], arguments, &["--org", "acme", "--url", &url]].concat())
    })
}

fn peak_memory_kib(cluster: &Cluster) -> u64 {
    let pid = cluster.nodes[0].pid().expect("the node runs");
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the status");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    peak.expect("the peak").trim().parse().expect("a number")
}

fn pem(der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!(
        "\u{feff}-----BEGIN X509 CRL-----\r\n{}\r\n-----END X509 CRL-----\r\n",
        lines.join("\r\n")
    )
}

#[test]
fn a_large_crl_is_downloaded_in_bounded_memory_and_an_unusable_one_admits_nobody() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let entries = std::env::var("PEAT_TEST_CRL_ENTRIES").map_or(300_000, |n| n.parse().unwrap());
        let issuer = CardIssuer::start().await;
        let mut cluster = site(1, &issuer).await;
        let api = cluster.api(0);
        let [good, first, last] = [GOOD, 0, entries - 1].map(|number| issuer.card(number));

        // Only an outage lets `best_effort` accept a card.
        assert_response(&sign_in(&api, &good).await, 201, "token");
        wait_for_text(&api, "/health", "revocation lists are missing", true).await;
        let small = issuer.crl(10, -60, DAY_S);
        let mut forged = small.to_vec();
        forged[80] ^= 1;
        for (serving, words) in [
            (Serving::Whole(b"<html>Sign in to the network</html>".as_slice().into()), "expected DER"),
            (Serving::Whole(small[..200].into()), "truncated"),
            (Serving::Whole(forged.into()), "isn't signed"),
            (Serving::Whole(b"\x30\x84\x7f\0\0\0".as_slice().into()), "the limit is"),
            (Serving::Whole(issuer.crl(10, DAY_S, 2 * DAY_S)), "in the future"),
            (Serving::Status(404), "404"),
            (Serving::Down, "failed to reach"),
            (Serving::Whole(issuer.crl(0, -2 * DAY_S, -DAY_S)), "out of date"),
        ] {
            issuer.serve(serving);
            assert_eq!(check(&api).await["ok"], false, "{words}");
            assert_response(&sign_in(&api, &first).await, 503, words);
        }

        // The download belongs to no request, and resumes after the connection breaks.
        let large = issuer.crl(entries, -30, DAY_S);
        let memory_kib = peak_memory_kib(&cluster);
        let started = Instant::now();
        issuer.serve(Serving::Half(large.clone()));
        let configured = json!({"crl_urls": [issuer.url]});
        api.send(Method::PATCH, PROVIDER, Some(&configured), &[]).await.unwrap();
        let half = large.len() / 2;
        wait_for_text(&api, &format!("{PROVIDER}/crls"), &format!("{half} bytes so far"), true).await;
        issuer.serve(Serving::Whole(large.clone()));
        wait_for_sign_in(&api, &good, 201, "token").await;
        let growth_kib = peak_memory_kib(&cluster) - memory_kib;
        println!(
            "a CRL of {} bytes took {:?}; the peak memory grew by {growth_kib} KiB from {memory_kib} KiB",
            large.len(),
            started.elapsed()
        );
        assert!(growth_kib < MEMORY_GROWTH_KIB_MAX);
        assert_eq!(issuer.offsets.lock().unwrap().last(), Some(&half));
        assert_response(&sign_in(&api, &first).await, 401, "is revoked");

        // Neither the replay of an older CRL nor a restart while disconnected loses the list.
        issuer.serve(Serving::Whole(small));
        assert_eq!(check(&api).await["ok"], true);
        issuer.serve(Serving::Down);
        cluster.nodes[0].kill();
        cluster.set("PEAT_CRL_DISK_MIB_MAX", "1");
        cluster.start_all();
        cluster.wait_ready().await;
        assert_response(&sign_in(&api, &last).await, 401, "is revoked");
        wait_for_text(&api, "/metrics", &format!("org=\"acme\"}} {entries}"), true).await;
        wait_for_text(&api, "/health", "revocation lists", false).await;
        issuer.serve(Serving::Whole(issuer.crl(100_000, 0, DAY_S)));
        wait_for("the disk limit", TIMEOUT, || async {
            let findings = check(&api).await.to_string();
            if findings.contains("PEAT_CRL_DISK_MIB_MAX") { Ok(()) } else { Err(findings) }
        })
        .await;

        let file = cluster.directory().join("cards.crl");
        std::fs::write(&file, issuer.crl(100_000, 0, DAY_S)).unwrap();
        let import = idp(&cluster, 0, &["crl", "import", "cards", text(&file)]);
        assert!(import.stderr.contains("this node failed to store the CRL"), "{import:?}");

        // Deleting the provider frees its space.
        api.send(Method::DELETE, PROVIDER, None, &[]).await.unwrap();
        wait_for_text(&api, "/metrics", "peat_crl_disk_bytes 0", true).await;
        assert_eq!(cluster.nodes[0].data.join("crls").read_dir().unwrap().count(), 0);
    });
}

#[test]
fn a_crl_is_refreshed_before_it_expires_without_any_sign_in() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let issuer = CardIssuer::start().await;
        let cluster = site(1, &issuer).await;
        let api = cluster.api(0);
        issuer.serve(Serving::Whole(issuer.crl(1, -60, 10)));
        assert_response(&sign_in(&api, &issuer.card(0)).await, 401, "is revoked");
        issuer.serve(Serving::Whole(issuer.crl(2, 0, DAY_S)));
        wait_for_text(&api, &format!("{PROVIDER}/crls"), "\"entries\":2", true).await;
    });
}

#[test]
fn an_imported_crl_reaches_a_node_that_was_down_and_a_revocation_outlives_it() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let issuer = CardIssuer::start().await;
        let mut cluster = site(3, &issuer).await;
        let leader = cluster.leader().await;
        let other = (leader + 1) % 3;
        let down = (leader + 2) % 3;
        cluster.nodes[down].kill();
        let [good, first, last] = [GOOD, 0, 49_999].map(|number| issuer.card(number));

        // A `crls_pem` that doesn't fit in the settings becomes an import.
        let body = json!({"crls_pem": pem(&issuer.crl(30_000, -90, DAY_S))});
        let patched = cluster.api(leader).send(Method::PATCH, PROVIDER, Some(&body), &[]).await;
        assert_response(&patched.unwrap(), 200, "\"crls_pem\":\"\"");
        assert_response(&sign_in(&cluster.api(leader), &first).await, 401, "is revoked");

        let file = cluster.directory().join("cards.crl");
        let import = |cluster: &Cluster, content: &[u8]| {
            std::fs::write(&file, content).unwrap();
            idp(cluster, leader, &["crl", "import", "cards", text(&file)])
        };
        let foreign = CardIssuer::start().await.crl(50_000, -60, DAY_S);
        for (content, words) in [
            (&foreign[..], "isn't signed"),
            (&issuer.crl(1, -120, DAY_S)[..], "a newer CRL"),
            (issuer.pem.as_bytes(), "BEGIN X509 CRL"),
        ] {
            let output = import(&cluster, content);
            assert!(output.code != 0 && output.stderr.contains(words), "{output:?}");
        }
        let output = import(&cluster, &issuer.crl(50_000, -60, DAY_S));
        let lacking = format!("node-{}: may lack", down + 1);
        assert!(output.code == 0 && output.stdout.contains(&lacking), "{output:?}");
        let output = idp(&cluster, leader, &["check", "cards"]);
        assert!(
            output.code != 0 && output.stdout.contains(&format!("node-{}", down + 1)),
            "{output:?}"
        );

        // Until the node has copied the list, it accepts none of the CA's cards.
        cluster.start_all();
        cluster.wait_ready().await;
        assert_ne!(sign_in(&cluster.api(down), &last).await.status, 201);
        wait_for_sign_in(&cluster.api(down), &last, 401, "is revoked").await;
        wait_for_sign_in(&cluster.api(down), &good, 201, "token").await;
        wait_for_text(
            &cluster.api(other),
            &format!("{PROVIDER}/crls"),
            "{\"ok\":true,\"nodes\"",
            true,
        )
        .await;

        // Every node remembers a card that any node has rejected, even without the list.
        let report = idp(&cluster, other, &["crl", "list", "cards", "-o", "json"]).json();
        let id = report["nodes"][0]["crls"][0]["crl_id"].as_str().unwrap();
        assert_eq!(idp(&cluster, other, &["crl", "delete", "cards", id]).code, 0);
        assert_response(&sign_in(&cluster.api(other), &issuer.card(7)).await, 201, "token");
        wait_for_sign_in(&cluster.api(other), &last, 401, "is revoked").await;
        cluster.nodes[down].kill();
        cluster.start_all();
        cluster.wait_ready().await;
        assert_response(&sign_in(&cluster.api(down), &last).await, 401, "is revoked");
    });
}
