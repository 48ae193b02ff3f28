//! An enrollment workload: more devices than a token allows enroll concurrently, through different nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use ed25519_dalek::{Signer, SigningKey};
use serde_json::{Value, json};

use super::{WorkerGroup, send_once};
use crate::harness::api::{Client, Request};
use crate::harness::cluster::{ADMIN_TOKEN, Cluster};
use crate::harness::recorder::Recorder;
use crate::history::{Enrollment, Kind, Payload};
use crate::random::Random;
use crate::run::setup::{FORMATION, ORG};

/// How many devices a token admits.
const USES_MAX: usize = 2;
/// How many devices try each token.
const DEVICES: usize = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The pause between two tokens.
const PAUSE: Duration = Duration::from_millis(900);

/// Adds a thread that creates tokens and has several devices try each one.
///
/// # Errors
/// A thread can't be spawned.
pub fn add(
    workers: &mut WorkerGroup,
    node_count: usize,
    recorder: &Recorder,
    random: &mut Random,
) -> Result<()> {
    let mut random = Random::seeded(random.number());
    let recorder = recorder.clone();
    let mut client = Client::new(Cluster::address(0), ADMIN_TOKEN, REQUEST_TIMEOUT);
    let mut round = 0;
    workers.add("tokens", move || {
        std::thread::sleep(PAUSE);
        round += 1;
        let host = usize::try_from(random.below(node_count as u64)).unwrap_or(0);
        client.switch_to(Cluster::address(host));
        let label = format!("round {round}");
        let body = json!({ "app_id": FORMATION, "label": label, "max_uses": USES_MAX });
        let path = format!("/orgs/{ORG}/tokens");
        let request = Request { method: "POST", path: &path, headers: &[], body: Some(&body) };
        let created = send_once(&mut client, &request);
        let created = created.response.json();
        let Some(id) = created["token_id"].as_str() else { return };
        let Some(token) = created["token"].as_str() else { return };
        std::thread::scope(|scope| {
            for number in 0..DEVICES {
                let name = format!("device-{round}-{number}");
                let seed = [random.number(), random.number(), random.number(), random.number()];
                let recorder = &recorder;
                scope.spawn(move || {
                    let client =
                        Client::new(Cluster::address(number % node_count), "", REQUEST_TIMEOUT);
                    enroll(client, &name, seed, id, token, recorder);
                });
            }
        });
    })
}

fn enroll(
    mut client: Client,
    name: &str,
    seed: [u64; 4],
    id: &str,
    token: &str,
    recorder: &Recorder,
) {
    let invocation = Enrollment {
        token: id.to_owned(),
        uses_max: USES_MAX,
        device: name.to_owned(),
        ..Enrollment::default()
    };
    recorder.record(name, Kind::Invoke, Payload::Enroll(invocation.clone()));
    let path = format!("/orgs/{ORG}/formations/{FORMATION}/enroll");
    let body = request(ORG, FORMATION, name, seed, Some(token));
    let outcome = send_once(
        &mut client,
        &Request { method: "POST", path: &path, headers: &[], body: Some(&body) },
    );
    // 202 means that the device waits for an operator, which must not happen with a token.
    let kind = if outcome.response.status == 202 { Kind::Fail } else { outcome.kind };
    recorder.record(name, kind, Payload::Enroll(Enrollment { error: outcome.error, ..invocation }));
}

/// Returns a device's enrollment request: its key, and its signature over the formation and the
/// timestamp.
pub(super) fn request(
    org: &str,
    app: &str,
    name: &str,
    seed: [u64; 4],
    token: Option<&str>,
) -> Value {
    let mut secret = [0; 32];
    for (to, from) in secret.as_chunks_mut::<8>().0.iter_mut().zip(seed) {
        to.copy_from_slice(&from.to_le_bytes());
    }
    let key = SigningKey::from_bytes(&secret);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let text = format!("peat-gateway enroll {org}/{app} {now} {name}");
    json!({
        "public_key": hex::encode(key.verifying_key().to_bytes()),
        "node_id": name,
        "timestamp_ms": u64::try_from(now).unwrap_or(u64::MAX),
        "signature": hex::encode(key.sign(text.as_bytes()).to_bytes()),
        "token": token,
    })
}
