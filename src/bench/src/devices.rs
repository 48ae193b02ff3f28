//! Simulated devices for the enrollment benchmark. Keys and signatures are generated before timing starts:
//! that work belongs to the devices, and here it would compete with the nodes for CPU.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_crypto::{ed25519, sha256};

use super::http::Request;
use super::issuer::Issuer;
use super::keys::Keys;

/// The organization in which the devices enroll.
pub(super) const ENROLLING_ORGANIZATION: &str = "enrolling";
/// The open formation in which the devices enroll.
pub(super) const ENROLLING_FORMATION: &str = "field";
/// Number of devices prepared in advance per second of load. Any further devices are generated when they
/// enroll.
const PREPARED_PER_SECOND: f64 = 8_000.0;

/// Enrollment request bodies, keyed by the device's node ID.
#[derive(Default)]
pub(super) struct Devices {
    bodies: HashMap<String, String>,
    issuer: Option<&'static Issuer>,
}

impl Devices {
    /// Generates the devices for a load with the given number of clients.
    pub(super) fn prepare(
        keys: Keys,
        issuer: Option<&'static Issuer>,
        clients: usize,
        duration: Duration,
    ) -> Self {
        let each = (PREPARED_PER_SECOND * duration.as_secs_f64() / clients as f64).ceil() as u64;
        let mut bodies = HashMap::new();
        for client in 0..clients {
            for number in 0..each {
                let mut node = String::new();
                keys.write(&mut node, client, number);
                let body = enrollment(&node, issuer);
                bodies.insert(node, body);
            }
        }
        Self { bodies, issuer }
    }

    /// Returns a device's enrollment request.
    pub(super) fn enroll(&self, node: &str) -> Request {
        let body = self.bodies.get(node).cloned().unwrap_or_else(|| enrollment(node, self.issuer));
        let path =
            format!("/orgs/{ENROLLING_ORGANIZATION}/formations/{ENROLLING_FORMATION}/enroll");
        Request::json("POST", path, body)
    }
}

/// Returns the request body for a device with its own key, signed with the current time.
fn enrollment(node: &str, issuer: Option<&Issuer>) -> String {
    let device = ed25519::KeyPair::from_seed(&sha256::digest(node.as_bytes()));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    let org = ENROLLING_ORGANIZATION;
    let app = ENROLLING_FORMATION;
    let signed = device.sign(statement(Purpose::Enroll, org, app, now, node).as_bytes());
    let token = issuer
        .map(|issuer| format!(r#""token":"{}","#, issuer.token(node, now)))
        .unwrap_or_default();
    format!(
        r#"{{{token}"public_key":"{}","node_id":"{node}","timestamp_ms":{now},"signature":"{}"}}"#,
        hex::encode(device.public_key()),
        hex::encode(signed)
    )
}
