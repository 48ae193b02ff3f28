//! Fills a cluster with documents, a long track, devices, audit entries and formations.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::ensure;
use futures_util::future::try_join_all;
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::node::{Change, NodeConfig, Pacing};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::devices::{ENROLLING_FORMATION, ENROLLING_ORGANIZATION};
use crate::fleet::TrackWriter;
use crate::http::{self, Connection, Request};
use crate::pipeline::credentials;
use crate::query::{DEVICE_DOCUMENTS, start};
use crate::servers::free_ports;
use crate::{enrollment, inventory};

/// What every document's key contains once, so that results can be counted.
pub(super) const KEY_MARK: &str = ":u-";
/// The time of the first report, in Unix ms.
const FIRST_REPORT_MS: u64 = 1_700_000_000_000;
/// Number of clients that write audit entries concurrently.
const CLIENTS: usize = 50;
/// Number of positions that the device sends at once.
const TRACK_STEP: usize = 1000;
const STATUSES: [&str; 4] = ["active", "idle", "returning", "maintenance"];

/// The number of positions in the track. The larger size is just below the limit for a replay.
pub(super) fn positions(documents: usize) -> usize {
    documents / 100 * 99
}

/// The number of enrolled devices. The larger size is the limit.
pub(super) fn devices(documents: usize) -> usize {
    documents / 10
}

/// The number of documents in the collection `orders`, and of formations in the organization `many`.
pub(super) fn few(documents: usize) -> usize {
    documents / 100
}

/// Starts a cluster with the organizations `acme` (documents), `long` (the track), `many` (formations and as many audit
/// entries as there are documents), and the one that devices enroll in.
pub(super) async fn fill(directory: &Path, documents: usize) -> anyhow::Result<Cluster> {
    let mut cluster = enrollment::prepare(directory, 0, None).await?;
    let mut random = fastrand::Rng::new();
    let writes = Vec::from_iter((0..documents).map(|number| document(number, &mut random)));
    let bind = SocketAddr::from(([127, 0, 0, 1], free_ports(1)?[0]));
    let credentials = create_formation(&mut cluster, "acme", &format!("unit@{bind}")).await?;
    let mut config = NodeConfig::new("unit", "field", credentials.formation_secret().clone());
    config.bind = bind;
    config.pacing = Pacing::Unlimited;
    config.batched = true;
    for (turn, writes) in writes.chunks(DEVICE_DOCUMENTS).enumerate() {
        let total = turn * DEVICE_DOCUMENTS + writes.len();
        let device = start(&config).await?;
        writes.iter().try_for_each(|write| device.write(write).map(drop))?;
        let is_stored = |totals: &Value| totals[0]["live"] == total;
        cluster.wait_for("/document-totals?org_id=acme", is_stored).await?;
        device.stop().await;
    }
    write_track(&mut cluster, positions(documents)).await?;

    let enrolling = format!("/orgs/{ENROLLING_ORGANIZATION}/formations/{ENROLLING_FORMATION}");
    inventory::fill(&cluster.hosts[0], &enrolling, devices(documents)).await?;
    create_organization(&mut cluster, "many").await?;
    for number in 0..few(documents) {
        let formation = json!({ "app_id": format!("site-{number}") });
        cluster.create("/orgs/many/formations", &formation.to_string()).await?;
        // An idle formation still has a socket and timers, which would disturb the other rows.
        let suspend = format!("/orgs/many/formations/site-{number}/suspend");
        send(&cluster.hosts[0], Request::json("POST", suspend, "")).await?;
    }
    write_audit_entries(&cluster.hosts[0], documents).await?;
    // Otherwise the small site would read everything from memtables, and only the large one from its files.
    for node in 0..cluster.hosts.len() {
        cluster.servers.stop(node).await?;
        cluster.start().await?;
    }
    Ok(cluster)
}

async fn create_organization(cluster: &mut Cluster, org: &str) -> anyhow::Result<()> {
    let quotas = json!({ "max_documents_per_formation": 1_000_000, "max_formations": 10_000 });
    let organization = json!({ "org_id": org, "display_name": org, "quotas": quotas });
    cluster.create("/orgs", &organization.to_string()).await
}

/// Creates an organization with the formation `field`, which dials `peer`.
async fn create_formation(
    cluster: &mut Cluster,
    org: &str,
    peer: &str,
) -> anyhow::Result<Credentials> {
    create_organization(cluster, org).await?;
    let formation = json!({ "app_id": "field", "static_peers": [peer] });
    cluster.create(&format!("/orgs/{org}/formations"), &formation.to_string()).await?;
    let path = format!("/orgs/{org}/formations/field");
    let policies = json!({ "policies": [{ "collection": "*", "time_field": "time" }] });
    let policies = Request::json("PUT", format!("{path}/policies"), policies.to_string());
    send(&cluster.hosts[0], policies).await?;
    credentials(cluster, &path).await
}

/// Returns the write of a new document with a random key. Some have Automerge fields, and the others JSON text.
fn document(number: usize, random: &mut fastrand::Rng) -> Change {
    let mut content = json!({
        "callsign": format!("{}-{}", random.uppercase(), random.u32(..100_000)),
        "status": STATUSES[random.usize(..STATUSES.len())],
        "battery": random.u8(..=100),
        "lat": 47.0 + random.f64() * 3.0,
        "lon": 9.0 + random.f64() * 4.0,
        "time": FIRST_REPORT_MS + random.u64(..86_400_000),
    });
    if random.u8(..4) == 0 {
        let note: String = (0..random.usize(..200)).map(|_| random.lowercase()).collect();
        content["sensor"] = json!({ "kind": "camera", "note": note, "modes": ["day", "night"] });
    }
    let id = format!("{KEY_MARK}{:016x}", random.u64(..));
    match (number % 100, content) {
        (0, Value::Object(fields)) => Change::Put { key: format!("orders{id}"), fields },
        (..50, Value::Object(fields)) => Change::Put { key: format!("units{id}"), fields },
        (_, content) => Change::PutText { key: format!("tracks{id}"), text: content.to_string() },
    }
}

async fn write_track(cluster: &mut Cluster, positions: usize) -> anyhow::Result<()> {
    let mut device = TrackWriter::bind().await?;
    device.join(&create_formation(cluster, "long", &device.address()).await?)?;
    for first in (0..positions).step_by(TRACK_STEP) {
        let total = positions.min(first + TRACK_STEP);
        device.write(total - first);
        let is_stored = |listed: &Value| listed[0]["document_sequence"] == total;
        cluster
            .wait_for("/orgs/long/formations/field/documents?key_count=false", is_stored)
            .await?;
    }
    Ok(())
}

async fn write_audit_entries(host: &str, entries: usize) -> anyhow::Result<()> {
    let rename = async |client: usize| {
        let mut connection = Connection::http1(host).await?;
        for number in (client..entries).step_by(CLIENTS) {
            let body = json!({ "display_name": format!("Many {number}") }).to_string();
            let response = connection.send(Request::json("PATCH", "/orgs/many", body)).await?;
            ensure!(response.is_ok(), "could not rename an organization: {}", response.text());
        }
        Ok(())
    };
    try_join_all((0..CLIENTS).map(rename)).await.map(drop)
}

async fn send(host: &str, request: Request) -> anyhow::Result<()> {
    let response = http::send(host, request).await?;
    ensure!(response.status < 300, "a request was rejected: {}", response.text());
    Ok(())
}
