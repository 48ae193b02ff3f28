//! Enrollment against a real cluster: each use of a token is counted exactly once, despite failures (INV-6).

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::random::seeded_rng;
use crate::support::runbook::run_page_in;
use crate::support::{self, cli, wait_for};

/// Number of devices that try each token concurrently.
const DEVICES: u8 = 40;
/// Number of tokens, tested sequentially. The leader is killed while each is in use.
const TOKENS: u8 = 5;
/// How long a device keeps retrying.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The final outcome for a device.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EnrollmentOutcome {
    Enrolled(String),
    Rejected(String),
}

/// Sends the enrollment request to each node in turn until it gets a definitive response.
async fn request_enrollment(
    urls: Vec<String>,
    number: u8,
    device: Device,
    token: String,
) -> EnrollmentOutcome {
    // Each device has its own source address, like a real one.
    let source = IpAddr::V4(Ipv4Addr::new(127, 0, 1, number));
    let api = Api::from_address(urls, source);
    let path = "/orgs/acme/formations/field/enroll";
    wait_for("a response to a device", TIMEOUT, || async {
        let body = device.request("acme/field", Some(&token));
        let anonymous = [("authorization", "")];
        let response = api.send(Method::POST, path, Some(&body), &anonymous).await?;
        match response.status {
            200 => Ok(EnrollmentOutcome::Enrolled(response.json()["certificate"].to_string())),
            401 | 409 => Ok(EnrollmentOutcome::Rejected(response.json()["code"].to_string())),
            _ => Err(format!("{response:?}")),
        }
    })
    .await
}

#[test]
fn a_single_use_token_enrolls_one_of_forty_devices_while_the_leader_is_killed() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("one of forty");
        let mut cluster = Cluster::start(3).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        for round in 0..TOKENS {
            let new = json!({"app_id": "field", "label": format!("round {round}"), "max_uses": 1});
            let created = api.create("/orgs/acme/tokens", &new).await;
            let token = created["token"].as_str().expect("the token").to_owned();
            let urls: Vec<_> = cluster.nodes.iter().map(|node| node.url()).collect();
            let requests: Vec<_> = (1..=DEVICES)
                .map(|number| {
                    let device = Device::new(format!("drone-{round}-{number}"));
                    tokio::spawn(request_enrollment(urls.clone(), number, device, token.clone()))
                })
                .collect();
            let leader = cluster.leader().await;
            tokio::time::sleep(Duration::from_millis(rng.u64(0..60))).await;
            cluster.nodes[leader].kill();
            cluster.leader().await;
            cluster.start_all();
            let mut outcomes: BTreeMap<EnrollmentOutcome, usize> = BTreeMap::new();
            for device in requests {
                *outcomes.entry(device.await.expect("no device panics")).or_default() += 1;
            }
            let enrolled = outcomes
                .keys()
                .filter(|outcome| matches!(outcome, EnrollmentOutcome::Enrolled(_)))
                .count();
            assert_eq!(enrolled, 1, "{outcomes:?}");
            cluster.wait_ready().await;
            let id = created["token_id"].as_str().expect("its id");
            let token = api.read(&format!("/orgs/acme/tokens/{id}")).await;
            assert_eq!(token["uses"], 1, "{token}");
        }
        let certificates = api.read("/orgs/acme/formations/field/certificates").await;
        assert_eq!(certificates.as_array().map(Vec::len), Some(usize::from(TOKENS)));
        cluster.wait_equal().await;
    });
}

#[test]
fn page_on_enrolling_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in("enrollment.md", directory.path(), &[]);
}

#[test]
fn an_operator_enrolls_devices_from_the_command_line() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        let url = cluster.nodes[0].url();
        let directory = tempfile::tempdir().expect("a folder");
        let key_file = directory.path().join("device.key");
        let token_file = directory.path().join("token");
        let run = |line: &str| {
            let mut arguments: Vec<&str> = line.split_whitespace().collect();
            arguments.extend(["--url", &url]);
            cli::run(&arguments)
        };
        let json = |line: &str| run(&format!("{line} -o json")).json();
        json("org create acme --display-name Acme");
        json("formation create field --org acme");
        let token = run("token create field --org acme --label drones --uses 1 --permit relay");
        assert_eq!((token.code, token.stdout.starts_with("peat_")), (0, true), "{token:?}");
        std::fs::write(&token_file, token.stdout).expect("the token is written");
        let request = format!(
            "enrollment request drone-1 --org acme --formation field --key-file {} --token-file {}",
            cli::text(&key_file),
            cli::text(&token_file)
        );
        let enrolled = json(&request);
        assert_eq!(enrolled["decision"]["Approved"]["permissions"], 1, "{enrolled}");
        // A repeated request with the same key gets the same certificate.
        assert_eq!(json(&request)["certificate"], enrolled["certificate"]);

        json("formation update field --org acme --policy strict");
        let second = directory.path().join("second.key");
        let enroll_command = format!(
            "enrollment request drone-2 --org acme --formation field --key-file {}",
            cli::text(&second)
        );
        assert_eq!(json(&enroll_command)["decision"], "Pending");
        let waiting = json("enrollment list --org acme --formation field");
        let key = waiting[0]["public_key"].as_str().expect("a key").to_owned();
        json(&format!("enrollment approve {key} drone-2 --org acme --formation field"));
        assert!(json(&enroll_command)["certificate"].is_string());

        let listed = json("certificate list --org acme --formation field");
        let names: Vec<&Value> =
            listed.as_array().expect("certificates").iter().map(|one| &one["peer_id"]).collect();
        assert_eq!(names, ["drone-1", "drone-2"]);
        json("certificate revoke drone-1 --org acme --formation field --reason stolen --eject");
        let stderr = run(&request).stderr;
        assert!(stderr.contains("key_revoked"), "{stderr}");
        let revoked = json("certificate revocations --org acme --formation field");
        assert_eq!(revoked[0]["reason"], "stolen");
    });
}
