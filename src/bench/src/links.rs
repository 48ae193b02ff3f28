//! What the gateway costs a device behind a slow link, compared with a second device in its place.
//!
//! ```text
//!   device ── shaped link ──┬──► three gateway nodes
//!                           └──► a second device
//! ```
//!
//! The devices imitate peat-node. The scenarios mostly wait, so they run concurrently, each in its own formation.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures_util::future::{LocalBoxFuture, try_join_all};
use peat_gateway_cli::tool::write;
use peat_gateway_harness::link::{Shape, ShapedLink};
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster::Cluster;
use super::http::{self, Request};
use super::{BenchArguments, gateway, pipeline};

/// Interval at which progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time limit for each step of a scenario.
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of contacts for the backlog.
const CONTACTS_MAX: usize = 20;
/// The text in each of a device's documents, which makes 1,000 snapshots 330 KB on the link.
const NOTE_BYTES: usize = 150;

/// The sizes and durations of a run.
#[derive(Clone, Copy)]
struct Sizes {
    documents: usize,
    large_bytes: usize,
    /// How many times faster than stated the links and the scenarios' clocks run.
    speedup: u32,
}

impl Sizes {
    fn seconds(self, seconds: u64) -> Duration {
        Duration::from_secs(seconds) / self.speedup
    }

    fn radio(self, bits_per_second: u64, loss: f64) -> Shape {
        let mut shape = Shape::radio(bits_per_second * u64::from(self.speedup), loss);
        shape.delay = (shape.delay / self.speedup).max(Duration::from_millis(15));
        shape
    }
}

/// A row's name, its unit, and its limit: absolute, or relative to the baseline.
#[derive(Clone, Copy)]
struct Row(&'static str, &'static str, Limit);

#[derive(Clone, Copy)]
enum Limit {
    None,
    AtMost(f64),
    RatioAtMost(f64),
}

/// The rows that one scenario measures.
const QUIET: [Row; 2] = [
    Row("links/idle-hour", "KB", Limit::AtMost(145.0)),
    Row("links/six-writes", "KB", Limit::RatioAtMost(2.0)),
];
const RADIO: [Row; 2] = [
    Row("links/command", "s", Limit::AtMost(3.0)),
    Row("links/large-document", "s", Limit::RatioAtMost(1.5)),
];
const BACKLOG: [Row; 1] = [Row("links/command-during-backlog", "s", Limit::AtMost(10.0))];
const CONTACTS: [Row; 2] = [
    Row("links/short-contacts", "contacts", Limit::None),
    Row("links/short-contacts/without-progress", "contacts", Limit::AtMost(0.0)),
];
const RETURNS: [Row; 3] = [
    Row("links/reconnect", "KB", Limit::AtMost(60.0)),
    Row("links/second-device", "KB", Limit::AtMost(60.0)),
    Row("links/failover", "KB", Limit::AtMost(60.0)),
];

/// What a device syncs with.
enum Peer {
    /// A formation, with a node's `host:port` and the formation's path.
    Gateway(String, String),
    Device(Box<MeshNode>),
}

/// A device behind a link, and its peer.
struct Site {
    sizes: Sizes,
    link: ShapedLink,
    config: NodeConfig,
    /// The peer's address outside the link.
    address: SocketAddr,
    device: MeshNode,
    peer: Peer,
}

/// Measures and prints all rows.
///
/// # Errors
/// A node fails, a scenario makes no progress, or the results can't be written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    arguments
        .run_suite("links", async |directory| Box::pin(measure(arguments, directory)).await)
        .await
}

async fn measure(arguments: &BenchArguments, directory: &Path) -> anyhow::Result<Vec<Value>> {
    let sizes = if arguments.quick {
        Sizes { documents: 150, large_bytes: 3_000, speedup: 60 }
    } else {
        Sizes { documents: 1000, large_bytes: 30_000, speedup: 1 }
    };
    type Scenario = fn(Site) -> LocalBoxFuture<'static, anyhow::Result<Vec<f64>>>;
    let scenarios: [(&[Row], Scenario, bool); 4] = [
        (&QUIET, |site| Box::pin(quiet(site)), true),
        (&RADIO, |site| Box::pin(radio(site)), true),
        (&BACKLOG, |site| Box::pin(backlog(site)), false),
        (&CONTACTS, |site| Box::pin(contacts(site)), false),
    ];
    let is_wanted = |rows: &[Row]| rows.iter().any(|row| arguments.wants(row.0));
    let mut running = Vec::<LocalBoxFuture<'_, anyhow::Result<Vec<Value>>>>::new();
    let mut cluster = start_cluster(&directory.join("shared")).await?;
    for (number, (rows, scenario, has_baseline)) in scenarios.into_iter().enumerate() {
        if !is_wanted(rows) {
            continue;
        }
        let (credentials, site) = Site::with_gateway(sizes, &mut cluster, number).await?;
        let baseline =
            if has_baseline { Some(Site::with_device(sizes, &credentials).await?) } else { None };
        running.push(Box::pin(async move {
            let theirs = async {
                let Some(baseline) = baseline else { return Ok(Vec::new()) };
                scenario(baseline).await
            };
            let (ours, theirs) = tokio::try_join!(scenario(site), theirs)?;
            report(rows, &ours, &theirs)
        }));
    }
    if is_wanted(&RETURNS) {
        running.push(Box::pin(async {
            // It kills its leader, so it has a cluster of its own.
            let mut cluster = start_cluster(&directory.join("failover")).await?;
            let (_, site) = Site::with_gateway(sizes, &mut cluster, 0).await?;
            report(&RETURNS, &returns(site, &mut cluster).await?, &[])
        }));
    }
    Ok(try_join_all(running).await?.concat())
}

async fn start_cluster(directory: &Path) -> anyhow::Result<Cluster> {
    let mut cluster = gateway::start(directory, 0).await?;
    let quotas = json!({ "max_formations": 100 });
    let organization = json!({ "org_id": "links", "display_name": "Links", "quotas": quotas });
    cluster.create("/orgs", &organization.to_string()).await?;
    Ok(cluster)
}

/// Prints rows and returns them.
fn report(rows: &[Row], ours: &[f64], theirs: &[f64]) -> anyhow::Result<Vec<Value>> {
    let mut reported = Vec::new();
    for (index, (Row(name, unit, limit), ours)) in rows.iter().zip(ours).enumerate() {
        let theirs = theirs.get(index);
        let target = match limit {
            Limit::None => None,
            Limit::AtMost(limit) => Some(*limit),
            Limit::RatioAtMost(ratio) => theirs.map(|theirs| theirs * ratio),
        };
        let text = |label: &str, value: Option<f64>| {
            value.map(|value| format!("  {label} {value:.1}")).unwrap_or_default()
        };
        let baseline = text("two devices", theirs.copied());
        let limit = text("limit", target);
        write(&format!("{name:<38} {ours:>7.1} {unit:<8}{baseline}{limit}\n"))?;
        let met = target.map(|target| *ours <= target);
        reported.push(json!({
            "name": name, "unit": unit, "ours": ours, "theirs": theirs, "target": target, "met": met,
        }));
    }
    Ok(reported)
}

/// An idle hour, extrapolated from ten minutes, and six small writes in three minutes.
async fn quiet(mut site: Site) -> anyhow::Result<Vec<f64>> {
    site.sync_backlog().await?;
    site.link.reshape(site.sizes.radio(64_000, 0.0));
    sleep(site.sizes.seconds(60)).await;
    site.link.reset_traffic();
    sleep(site.sizes.seconds(600)).await;
    let idle = site.kilobytes() * f64::from(6 * site.sizes.speedup);
    site.link.reset_traffic();
    for number in 0..6 {
        let next = sleep(site.sizes.seconds(30));
        site.deliver(&format!("tracks:{number:04}"), NOTE_BYTES).await?;
        next.await;
    }
    Ok(vec![idle, site.kilobytes()])
}

/// The median of five commands at 9.6 kbit/s, and one large document with 5 % loss.
async fn radio(mut site: Site) -> anyhow::Result<Vec<f64>> {
    site.link.reshape(site.sizes.radio(9600, 0.0));
    site.set_up(true).await?;
    site.deliver("reports:first", 10).await?;
    sleep(site.sizes.seconds(45)).await;
    let mut commands = site.commands(5).await?;
    commands.sort_by(f64::total_cmp);
    site.link.reshape(site.sizes.radio(9600, 0.05));
    Ok(vec![commands[2], site.deliver("reports:large", site.sizes.large_bytes).await?])
}

/// The slowest of five commands at 9.6 kbit/s, once the device's own push of 100 documents has ended.
async fn backlog(mut site: Site) -> anyhow::Result<Vec<f64>> {
    site.link.reshape(site.sizes.radio(9600, 0.0));
    site.fill()?;
    site.set_up(true).await?;
    until("the first documents", async || site.documents().await > 120).await?;
    Ok(vec![site.commands(5).await?.into_iter().fold(0.0, f64::max)])
}

/// The contacts that a backlog needs at 64 kbit/s with 5 % loss, 20 s up and 40 s down, and those without progress.
async fn contacts(mut site: Site) -> anyhow::Result<Vec<f64>> {
    site.link.reshape(site.sizes.radio(64_000, 0.05));
    site.fill()?;
    site.set_up(true).await?;
    let mut contacts = 0;
    let mut wasted = 0;
    let mut stored = 0;
    while stored < site.sizes.documents {
        ensure!(contacts < CONTACTS_MAX, "only {stored} documents arrived in {contacts} contacts");
        site.link.set_up(true);
        // Timeouts don't run faster, so a contact can't be shorter than it takes to reconnect.
        sleep(site.sizes.seconds(20).max(Duration::from_secs(5))).await;
        site.link.set_up(false);
        sleep(site.sizes.seconds(40)).await;
        let before = std::mem::replace(&mut stored, site.documents().await);
        contacts += 1;
        wasted += u32::from(stored == before);
    }
    Ok(vec![contacts as f64, wasted.into()])
}

/// The traffic at 64 kbit/s until a new document has arrived, from a device that has all the others: after a
/// reconnect, from a second device, and after a failover.
async fn returns(mut site: Site, cluster: &mut Cluster) -> anyhow::Result<Vec<f64>> {
    site.sync_backlog().await?;
    site.link.reshape(site.sizes.radio(64_000, 0.0));
    site.set_up(false).await?;
    let reconnect = site.cost_of_return("tracks:reconnect").await?;

    // The second device gets its copies directly from the first.
    site.set_up(false).await?;
    site.device.set_online(true).await?;
    let link = ShapedLink::start(site.sizes.radio(64_000, 0.0))?;
    let mut config = NodeConfig {
        node_name: "second".to_owned(),
        bind: link.device_bind(),
        ..site.config.clone()
    };
    config.peers[0].sockets = vec![link.route_to(site.address)?];
    config.peers.push(site.device.address());
    link.set_up(false);
    let second = MeshNode::start(config).await?;
    until("the second device's copies", async || {
        let is_done = second.status().documents > site.sizes.documents;
        if !is_done {
            second.request_full_sync();
            sleep(Duration::from_secs(1)).await;
        }
        is_done
    })
    .await?;
    site.device = second;
    site.link = link;
    site.set_up(false).await?;
    let second = site.cost_of_return("tracks:second").await?;

    site.set_up(false).await?;
    let leader = cluster.leader().await?;
    cluster.servers.kill(leader);
    cluster.wait_for_new_leader(leader).await?;
    if let Peer::Gateway(host, _) = &mut site.peer {
        host.clone_from(&cluster.hosts[(leader + 1) % cluster.hosts.len()]);
    }
    Ok(vec![reconnect, second, site.cost_of_return("tracks:failover").await?])
}

impl Site {
    /// Creates a formation, and a device for it that is offline.
    async fn with_gateway(
        sizes: Sizes,
        cluster: &mut Cluster,
        number: usize,
    ) -> anyhow::Result<(Credentials, Self)> {
        let app = format!("field-{number}");
        let host = cluster.hosts[0].clone();
        cluster.create("/orgs/links/formations", &json!({ "app_id": app }).to_string()).await?;
        let path = format!("/orgs/links/formations/{app}");
        let credentials = pipeline::credentials(cluster, &path).await?;
        let leader = cluster.leader().await?;
        let port = async || get(&cluster.hosts[leader], &path).await["mesh_port"].as_u64();
        until("the formation's port", async || port().await.is_some()).await?;
        let port = u16::try_from(port().await.unwrap_or_default())?;
        let id = get(&host, &format!("{path}/gateway")).await["gateway_id"].take();
        let id = id.as_str().context("the gateway's ID can't be read")?.parse()?;
        let address = PeerAddress { id, sockets: vec![([127, 0, 0, 1], port).into()] };
        let config = peat_node("unit", &app, &credentials);
        Ok((credentials, Self::start(sizes, config, address, Peer::Gateway(host, path)).await?))
    }

    /// Creates two devices.
    async fn with_device(sizes: Sizes, credentials: &Credentials) -> anyhow::Result<Self> {
        let peer = MeshNode::start(peat_node("peer", "baseline", credentials)).await?;
        let config = peat_node("unit", "baseline", credentials);
        Self::start(sizes, config, peer.address(), Peer::Device(Box::new(peer))).await
    }

    async fn start(
        sizes: Sizes,
        mut config: NodeConfig,
        PeerAddress { id, sockets }: PeerAddress,
        peer: Peer,
    ) -> anyhow::Result<Self> {
        let link = ShapedLink::start(Shape::UNLIMITED)?;
        let address = sockets[0];
        link.set_up(false);
        config.bind = link.device_bind();
        config.peers = vec![PeerAddress { id, sockets: vec![link.route_to(address)?] }];
        let device = MeshNode::start(config.clone()).await?;
        let mut site = Self { sizes, link, config, address, device, peer };
        site.set_up(false).await?;
        Ok(site)
    }

    /// Brings the link and the device up or takes them down, without waiting for their timeouts.
    async fn set_up(&mut self, is_up: bool) -> anyhow::Result<()> {
        self.link.set_up(is_up);
        Ok(self.device.set_online(is_up).await?)
    }

    fn kilobytes(&self) -> f64 {
        self.link.traffic().total() as f64 / 1000.0
    }

    /// Writes a document with text that doesn't compress.
    fn put(&self, key: &str, bytes: usize) -> anyhow::Result<()> {
        let note: String = std::iter::repeat_with(fastrand::alphanumeric).take(bytes).collect();
        let fields = [("note".to_owned(), note.into())].into_iter().collect();
        self.device.write(&Change::Put { key: key.to_owned(), fields })?;
        Ok(())
    }

    fn fill(&self) -> anyhow::Result<()> {
        (0..self.sizes.documents)
            .try_for_each(|number| self.put(&format!("tracks:{number:04}"), NOTE_BYTES))
    }

    /// Fills the device and connects it. A second device never gets more than the first 100 documents.
    async fn sync_backlog(&mut self) -> anyhow::Result<()> {
        self.fill()?;
        self.set_up(true).await?;
        let Peer::Gateway(host, path) = &self.peer else {
            return self.until_stored("tracks:0000").await;
        };
        let links = format!("{path}/links");
        until("the first check", async || get(host, &links).await[0]["checked_at"].is_u64()).await
    }

    async fn documents(&self) -> usize {
        match &self.peer {
            Peer::Gateway(host, path) => {
                get(host, path).await["documents"].as_u64().unwrap_or(0) as usize
            }
            Peer::Device(peer) => peer.status().documents,
        }
    }

    async fn until_stored(&self, key: &str) -> anyhow::Result<()> {
        let written = self.device.document(key).context("the device lacks the document")?.json;
        until(key, async || match &self.peer {
            Peer::Gateway(host, path) => {
                get(host, &format!("{path}/documents/{key}")).await["content"] == written
            }
            Peer::Device(peer) => peer.document(key).is_some_and(|stored| stored.json == written),
        })
        .await
    }

    /// Writes a document, and returns the seconds until the peer has it.
    async fn deliver(&self, key: &str, bytes: usize) -> anyhow::Result<f64> {
        let start = Instant::now();
        self.put(key, bytes)?;
        self.until_stored(key).await?;
        Ok(start.elapsed().as_secs_f64())
    }

    /// Delivers commands 10 s apart, and returns the seconds that each took.
    async fn commands(&self, count: usize) -> anyhow::Result<Vec<f64>> {
        let mut seconds = Vec::new();
        for number in 0..count {
            seconds.push(self.deliver(&format!("commands:{number}"), 10).await?);
            sleep(self.sizes.seconds(10)).await;
        }
        Ok(seconds)
    }

    /// Writes a document on the offline device, and returns the traffic from its return until the peer has that.
    async fn cost_of_return(&mut self, key: &str) -> anyhow::Result<f64> {
        self.put(key, NOTE_BYTES)?;
        self.link.reset_traffic();
        self.set_up(true).await?;
        self.until_stored(key).await?;
        Ok(self.kilobytes())
    }
}

fn peat_node(name: &str, formation: &str, credentials: &Credentials) -> NodeConfig {
    let mut config = NodeConfig::new(name, formation, credentials.formation_secret().clone());
    config.peer_profile = PeerProfile::PeatMesh(PeatMesh::peat_node());
    config
}

/// Returns a resource, or null if it can't be read.
async fn get(host: &str, path: &str) -> Value {
    let found = http::send(host, Request::get(path)).await.ok().filter(|response| response.is_ok());
    found.and_then(|response| serde_json::from_slice(&response.body).ok()).unwrap_or_default()
}

async fn until(what: &str, condition: impl AsyncFn() -> bool) -> anyhow::Result<()> {
    let start = Instant::now();
    while !condition().await {
        ensure!(start.elapsed() < STEP_TIMEOUT, "timed out waiting for {what}");
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
