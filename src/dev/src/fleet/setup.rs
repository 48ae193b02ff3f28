//! Prepares the formation for the fleet, enrolls the devices and starts them.

use std::io;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_client::types::statements::{Purpose, statement};
use peat_gateway_client::types::{
    DeviceLabels, EnrollBody, InventoryUpdate, PoliciesBody, PolicyRule, PresenceUpdate,
};
use peat_gateway_client::{Error, requests};
use peat_gateway_crypto::ed25519;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::identity::{SecretKey, endpoint_secret};
use peat_gateway_mesh::node::NodeConfig;

use super::roster::{ROSTER, SPARE};
use super::{Fleet, unix_time_s};
use crate::DevError;
use crate::demo::Demo;
use crate::names::{COLLECTION, FORMATION, MESH_NODE, ORG};
use crate::step::{POLL_INTERVAL, step};

/// How long the gateway keeps superseded versions, for trails and reads as of a time.
const KEEP_VERSIONS_MS: u64 = 3_600_000;
/// A device is silent after this long without contact, or after three missed writes if that takes longer.
const CONTACT_INTERVAL_MIN: Duration = Duration::from_secs(15);
/// How long setup waits for every device's first event. After that, the demo starts without the missing ones.
const FIRST_EVENTS_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts a fleet that writes `rate` changes per second in total, and returns when its documents can be queried.
///
/// # Errors
/// The gateway rejected a step, or a device can't be started.
pub(crate) async fn run(demo: &mut Demo, rate: u32) -> Result<(), DevError> {
    let period = ROSTER.iter().filter_map(|member| member.period(rate)).max();
    keep_versions(demo).await?;
    expect_heartbeats(demo, period).await?;
    list_devices(demo).await?;
    let export = requests::get_mesh_credentials(ORG, FORMATION);
    let exported = step(demo, "fetch the mesh's credentials", export).await?;
    let failed = |source| DevError::Spawn { name: "the fleet".into(), source };
    let gateway = exported.gateway_id.parse().map_err(io::Error::other).map_err(failed)?;
    let credentials = decode(&exported.credentials).map_err(failed)?;
    let secret = credentials.formation_secret();
    let mut configs = Vec::new();
    for member in &ROSTER {
        // Keys that are derived from the names, as peat-node's are, are the same in every run.
        enroll(demo, member.name, &endpoint_secret(secret.as_slice(), member.name)).await?;
        let mut config = NodeConfig::new(member.name, credentials.mesh_name(), secret.clone());
        config.state_directory = Some(demo.directory.join("devices").join(member.name));
        config.writes_after_tombstone = true;
        if member.name == MESH_NODE {
            config.bind.set_port(demo.mesh_node_port);
        }
        configs.push(config);
    }
    let starting = Fleet::start(configs, rate, demo.client.clone(), gateway, &mut demo.sink);
    let fleet = starting.await.map_err(failed)?;
    let fleet = demo.fleet.insert(fleet);
    let begin = Instant::now();
    while period.is_some()
        && begin.elapsed() < FIRST_EVENTS_TIMEOUT
        && fleet.rows().iter().any(|row| row.tally.delivered == 0)
    {
        tokio::time::sleep(POLL_INTERVAL).await;
        demo.sink.poll(|line| fleet.record_event(line));
    }
    demo.log(&format!("fleet of {} devices, which share the rate below", ROSTER.len()));
    Ok(())
}

fn decode(credentials: &str) -> io::Result<Credentials> {
    let bytes = STANDARD.decode(credentials).map_err(|_| io::ErrorKind::InvalidData)?;
    Credentials::decode(&bytes).map_err(io::Error::other)
}

/// Adds the policy of the fleet's collection, unless an earlier run or the user has.
async fn keep_versions(demo: &mut Demo) -> Result<(), DevError> {
    let get = requests::get_policies(ORG, FORMATION);
    let mut policies = step(demo, "read the collection policies", get).await?.policies;
    if policies.iter().any(|policy| policy.collection == COLLECTION) {
        return Ok(());
    }
    let mut policy = PolicyRule::new(COLLECTION);
    policy.keep_versions_ms = Some(KEEP_VERSIONS_MS);
    // This orders a device's new history after its old one, whoever relays them.
    policy.version_fields = vec!["sequence".into()];
    policies.insert(0, policy);
    let set = requests::set_policies(ORG, FORMATION, &PoliciesBody::new(policies, false));
    let result = step(demo, "set the collection policy", set).await;
    tolerate_rejection(demo, result)
}

async fn expect_heartbeats(demo: &mut Demo, period: Option<Duration>) -> Result<(), DevError> {
    let interval = period.map(|period| CONTACT_INTERVAL_MIN.max(period * 3));
    let mut update = PresenceUpdate::default();
    // Nothing is expected of devices that don't write.
    update.interval_ms = Some(interval.map_or(0, |interval| interval.as_secs() * 1000));
    update.heartbeat_collection = Some(COLLECTION.into());
    let request = requests::update_presence(ORG, FORMATION, &update);
    let result = step(demo, "set the devices' contact interval", request).await;
    tolerate_rejection(demo, result)
}

/// Lists and labels the devices that aren't listed yet, so that the user's own labels outlast a restart.
async fn list_devices(demo: &mut Demo) -> Result<(), DevError> {
    let known = step(demo, "read the devices", requests::list_devices(ORG, FORMATION)).await?;
    let is_listed =
        |name| known.iter().any(|one| one.listed && one.node_id.as_deref() == Some(name));
    let members = ROSTER.iter().map(|member| (member.name, member.labels()));
    let all = members.chain([(SPARE, [("team", "north"), ("type", "truck")])]);
    let devices = all.filter(|(name, _)| !is_listed(*name)).map(|(name, labels)| DeviceLabels {
        name: name.to_owned(),
        labels: labels.map(|(label, value)| (label.to_owned(), Some(value.to_owned()))).into(),
    });
    let update = InventoryUpdate { devices: devices.collect() };
    if update.devices.is_empty() {
        return Ok(());
    }
    let result =
        step(demo, "list the devices", requests::update_inventory(ORG, FORMATION, &update)).await;
    tolerate_rejection(demo, result)
}

/// Enrolls a device, or renews its certificate.
async fn enroll(demo: &mut Demo, name: &str, key: &SecretKey) -> Result<(), DevError> {
    let timestamp_ms = (unix_time_s() * 1000.0) as u64;
    let signed = statement(Purpose::Enroll, ORG, FORMATION, timestamp_ms, name);
    let key = ed25519::KeyPair::from_seed(&key.to_bytes());
    let body = EnrollBody {
        public_key: hex::encode(key.public_key()),
        node_id: name.into(),
        timestamp_ms,
        signature: hex::encode(key.sign(signed.as_bytes())),
        ..EnrollBody::default()
    };
    let result = step(demo, "enroll a device", requests::enroll(ORG, FORMATION, &body)).await;
    tolerate_rejection(demo, result)
}

/// Reports a rejection without stopping the demo. The user may have revoked a device, or the cluster may be from an
/// older run that lacks a feature.
fn tolerate_rejection<T>(demo: &mut Demo, result: Result<T, DevError>) -> Result<(), DevError> {
    match result {
        Err(DevError::Step {
            step,
            source: rejection @ Error::Problem { status: 400..500, .. },
        }) => {
            demo.log(&format!("could not {step}: {rejection}"));
            Ok(())
        }
        result => result.map(drop),
    }
}
