//! `mesh-node`: a mesh node that behaves like a field device and writes documents.

mod diagnosis;
mod emulation;
mod enrolling;
mod gateway;
mod input;
mod membership;
mod over_http;
mod renewal;
mod saved_state;
#[cfg(test)]
mod tests;
mod write_log;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::console::output::{self, Format};
use crate::console::{Exit, Failure, chain};
use clap::Args;
use peat_gateway_config::duration::seconds_within;
use peat_gateway_config::{Environment, Log, Process, telemetry};
use peat_gateway_crypto::random;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::signals;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::identity::endpoint_id;
use peat_gateway_mesh::node::workload::{Changes, WRITES_PER_SECOND_MAX, Workload};
use peat_gateway_mesh::node::{MeshNode, NodeConfig, certificates};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use diagnosis::Diagnosis;
use emulation::EmulationOptions;
use input::Input;
use membership::{Applicant, Certified, JoinOptions, Member};
use renewal::{RenewalSchedule, is_fresh};
use write_log::WriteLog;

/// Minimum interval between write batches. Below it, the timer would cost more than the writes.
const WRITE_INTERVAL_MIN: Duration = Duration::from_millis(5);

/// The default log filter. Automerge warns of a "partial load" for each of the gateway's harmless probes.
const LOG_FILTER: &str = "warn,automerge=error";

/// Arguments of `mesh-node`.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Node name in the mesh. With --credentials, the endpoint ID is derived from it
    #[arg(long)]
    name: String,
    #[command(flatten)]
    membership: JoinOptions,
    /// UDP address to listen on [default: 127.0.0.1:0, or 0.0.0.0:0 if a peer isn't on loopback]
    #[arg(long)]
    bind: Option<SocketAddr>,
    /// Peer to dial, as `<endpoint id or name>@address:port`; can be repeated. Enrolled nodes have their own
    /// ID and can't be addressed by name [default: the gateway, if the node enrolls]
    #[arg(long = "peer", value_name = "ID@ADDRESS")]
    peers: Vec<String>,
    #[command(flatten)]
    emulation: EmulationOptions,
    /// Write documents from standard input instead of generated ones, and keep running after the input ends
    ///
    /// One JSON object per line: `{"key":"units:a","fields":{"speed":3}}` writes Automerge fields,
    /// `{"key":"units:a","json":{"speed":3}}` writes JSON text, and `{"key":"units:a","delete":"tombstone"}`
    /// deletes. `"delete":"local"` deletes without notifying peers, as peat-node does.
    #[arg(long, conflicts_with_all = ["rate", "documents", "changes", "seed"])]
    stdin: bool,
    /// Changes to write per second; 0 disables writes
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=i64::from(WRITES_PER_SECOND_MAX)))]
    rate: u32,
    /// Number of units and sensors to generate changes for
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    documents: u32,
    /// Stop writing after this many changes, but keep running
    #[arg(long, value_name = "N")]
    changes: Option<u64>,
    /// Seed for the generated changes; defaults to the saved seed, or a random one
    #[arg(long)]
    seed: Option<u64>,
    /// Append a JSON line with the key, heads and content that each generated change results in
    #[arg(long, value_name = "FILE", conflicts_with = "stdin")]
    log_writes: Option<PathBuf>,
    /// Directory in which documents and enrollment results are saved between runs [default: under
    /// ./peat-devices, if the node enrolls]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Seconds between status lines
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = seconds_within(1..=3600))]
    status_every: u64,
    /// Go offline each time the node has been online for this many seconds; writes continue while offline
    #[arg(long, value_name = "SECONDS", value_parser = seconds_within(1..=86_400))]
    offline_every: Option<u64>,
    /// Seconds to stay offline
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = seconds_within(1..=86_400))]
    offline_for: u64,
    /// Output format of the status lines
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The workload's progress, so that the next run resumes with the next change.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Progress {
    seed: u64,
    written: u64,
}

/// Runs the node until it receives a signal.
///
/// # Errors
/// The credentials, an address or the saved state are unusable, or enrollment fails.
pub async fn run(mut arguments: Arguments) -> Result<(), Failure> {
    let filter = Process.variables().get("PEAT_LOG").cloned().unwrap_or_else(|| LOG_FILTER.into());
    telemetry::start(&Log { filter, format: "text".into() })
        .map_err(|error| Failure::new(Exit::Configuration, error.to_string()))?;
    if arguments.stdin && arguments.membership.reads_stdin() {
        let message =
            "--stdin uses standard input for documents; pass credentials and tokens in files";
        return Err(Failure::new(Exit::Usage, message));
    }
    let shutdown = signals::shutdown_on_signals()?;
    let joining = arguments.membership.member(arguments.applicant(arguments.membership.renew));
    // Box the future, because it contains an entire QUIC handshake.
    let joining = shutdown.run_until_cancelled(Box::pin(joining));
    let Some(member) = joining.await else { return Ok(()) };
    let mut member = member?;
    arguments.state = arguments.state.take().or_else(|| enrolled(&member).map(Into::into));
    let config = arguments.node_config(&member)?;
    let mut diagnosis = Diagnosis::new(config.peers.clone(), enrolled(&member));
    let mut progress = arguments.progress()?;
    let mut log = WriteLog::open(arguments.log_writes.as_deref())?;
    let mut node =
        MeshNode::start(config).await.map_err(|error| Failure::new(Exit::Failed, chain(&error)))?;
    publish_certificate(&node, &member);

    let mut writer = Writer::new(&arguments, &progress);
    let mut input = Input::new(arguments.stdin);
    let handle = node.handle();
    let mut absence = OfflineSchedule::new(&arguments);
    let mut status = interval(Duration::from_secs(arguments.status_every));
    let mut renewals = RenewalSchedule::new(arguments.membership.is_over_http());
    let mut renewing = None;
    let ended = loop {
        tokio::select! {
            () = shutdown.cancelled() => break Ok(()),
            count = writer.due() => {
                let mut changes = writer.changes.by_ref().take(count);
                if let Err(error) = changes.try_for_each(|change| log.write(&node, &change)) {
                    break Err(error.into());
                }
                progress.written += count as u64;
            }
            written = input.write_next(&handle) => {
                if written.is_err() {
                    break written;
                }
            }
            () = absence.due() => {
                if let Err(error) = node.set_online(absence.turn()).await {
                    break Err(Failure::new(Exit::Failed, chain(&error)));
                }
            }
            renewed = finish(&mut renewing) => {
                match arguments.adopt(renewed, &mut member, &mut node).await {
                    Ok(Some(peers)) => diagnosis = Diagnosis::new(peers, enrolled(&member)),
                    Ok(None) => {}
                    Err(failure) => tracing::warn!(reason = failure.message(), "failed to renew the certificate"),
                }
                renewals.attempted(member.certified.as_ref().map(|one| &one.certificate), unix_ms());
            }
            _ = status.tick() => {
                let shown = arguments.show(&node, progress, &diagnosis.check(&node));
                if let Err(failure) = shown.and_then(|()| arguments.save(progress)) {
                    break Err(failure);
                }
                if let Some(Certified { certificate, .. }) = &member.certified
                    && renewing.is_none()
                    && renewals.is_due(is_fresh(certificate, unix_ms()), diagnosis.failures())
                {
                    renewing = Some(Box::pin(arguments.membership.member(arguments.applicant(true))));
                }
            }
        }
    };
    let saved = arguments.save(progress);
    node.stop().await;
    ended.and(saved)
}

/// Returns the state directory of a node that has a certificate.
fn enrolled(member: &Member) -> Option<&Path> {
    member.certified.as_ref().map(|certified| certified.state.directory.as_path())
}

fn publish_certificate(node: &MeshNode, member: &Member) {
    if let Some(Certified { certificate, .. }) = &member.certified
        && let Err(error) = certificates::publish(node, certificate, unix_ms())
    {
        tracing::warn!(%error, "failed to publish this node's certificate to its peers");
    }
}

/// Waits for the work in `slot`, if there is any, and empties the slot. Cancel-safe.
async fn finish<F: Future + Unpin>(slot: &mut Option<F>) -> F::Output {
    let Some(work) = slot else { return std::future::pending().await };
    let output = work.await;
    *slot = None;
    output
}

/// Schedules the node's offline periods.
struct OfflineSchedule {
    /// How long the node stays online; `None` means indefinitely.
    every: Option<Duration>,
    duration: Duration,
    online: bool,
    next: Instant,
}

impl OfflineSchedule {
    fn new(arguments: &Arguments) -> Self {
        let every = arguments.offline_every.map(Duration::from_secs);
        let duration = Duration::from_secs(arguments.offline_for);
        Self { every, duration, online: true, next: Instant::now() + every.unwrap_or_default() }
    }

    /// Waits until the node is due to go offline or come back online. Cancel-safe.
    async fn due(&self) {
        match self.every {
            Some(_) => sleep_until(self.next).await,
            None => std::future::pending().await,
        }
    }

    /// Toggles the state, and returns whether the node is now online.
    fn turn(&mut self) -> bool {
        self.online = !self.online;
        let stay = if self.online { self.every.unwrap_or_default() } else { self.duration };
        self.next = Instant::now() + stay;
        self.online
    }
}

/// Paces the generated writes.
struct Writer {
    changes: Changes,
    rate: u32,
    begin: Instant,
    /// Changes scheduled since `begin`.
    given: u64,
    left: u64,
    ticks: tokio::time::Interval,
}

impl Writer {
    fn new(arguments: &Arguments, progress: &Progress) -> Self {
        let workload = Workload {
            seed: progress.seed,
            writes_per_second: arguments.rate.max(1),
            units: arguments.documents,
            prefix: arguments.name.clone(),
        };
        let mut changes = workload.changes();
        // The same seed generates the same changes, so skip those that earlier runs wrote.
        for _ in 0..progress.written {
            changes.next();
        }
        let period = Duration::from_secs(1) / arguments.rate.max(1);
        let mut ticks = interval(period.max(WRITE_INTERVAL_MIN));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let left = match arguments.rate {
            0 => 0,
            _ if arguments.stdin => 0,
            _ => arguments.changes.map_or(u64::MAX, |all| all.saturating_sub(progress.written)),
        };
        Self { changes, rate: arguments.rate, begin: Instant::now(), given: 0, left, ticks }
    }

    /// Waits until changes are due, and returns how many. Cancel-safe.
    async fn due(&mut self) -> usize {
        if self.left == 0 {
            return std::future::pending().await;
        }
        self.ticks.tick().await;
        let elapsed_ms = u64::try_from(self.begin.elapsed().as_millis()).unwrap_or(u64::MAX);
        let target = (elapsed_ms.saturating_mul(self.rate.into()) / 1000).saturating_add(1);
        // After the machine was paused, don't write all missed changes in one burst.
        let count = target.saturating_sub(self.given).min(self.left).min(self.rate.into());
        self.given = target;
        self.left -= count;
        usize::try_from(count).unwrap_or(usize::MAX)
    }
}

impl Arguments {
    fn applicant(&self, renews: bool) -> Applicant<'_> {
        Applicant {
            name: &self.name,
            bind: self.bind.map(|bind| bind.ip()),
            state: self.state.as_deref(),
            has_peers: !self.peers.is_empty(),
            renews,
        }
    }

    /// Switches to the result of a renewal. Returns the peers if the node has reconnected with a new secret.
    async fn adopt(
        &self,
        renewed: Result<Member, Failure>,
        member: &mut Member,
        node: &mut MeshNode,
    ) -> Result<Option<Vec<PeerAddress>>, Failure> {
        let renewed = renewed?;
        let mut peers = None;
        if renewed.formation_secret != member.formation_secret {
            let NodeConfig { formation_secret, peers: new, .. } = self.node_config(&renewed)?;
            let rejoined = node.rejoin(formation_secret, peers.insert(new).clone()).await;
            rejoined.map_err(|error| Failure::new(Exit::Failed, chain(&error)))?;
        }
        let encoded =
            |member: &Member| member.certified.as_ref().map(|one| one.certificate.encode());
        if encoded(&renewed) != encoded(member) {
            publish_certificate(node, &renewed);
        }
        *member = renewed;
        Ok(peers)
    }

    fn node_config(&self, member: &Member) -> Result<NodeConfig, Failure> {
        let formation = &member.formation_id;
        let secret = &member.formation_secret;
        let mut config = NodeConfig::new(self.name.clone(), formation.clone(), secret.clone());
        config.peer_profile = self.emulation.profile()?;
        config.history = self.emulation.history();
        config.writes_after_tombstone = self.stdin;
        config.endpoint_key = member.certified.as_ref().map(|certified| certified.key.clone());
        for peer in &self.peers {
            config.peers.push(peer_address(peer, secret.as_slice())?);
        }
        config.peers.extend(member.gateway.clone());
        if let Some(Certified { state, .. }) = &member.certified {
            config.peers = config
                .peers
                .into_iter()
                .map(|peer| state.current(peer))
                .collect::<Result<_, _>>()?;
        }
        config.bind = self.bind.unwrap_or_else(|| gateway::default_bind(&config.peers));
        if let Some(state) = &self.state {
            std::fs::create_dir_all(state)?;
            config.state_directory = Some(state.join("documents"));
        }
        Ok(config)
    }

    fn progress_file(&self) -> Option<PathBuf> {
        self.state.as_ref().map(|state| state.join("workload.json"))
    }

    fn progress(&self) -> Result<Progress, Failure> {
        if let Some(path) = self.progress_file()
            && path.exists()
        {
            let saved: Progress =
                serde_json::from_slice(&std::fs::read(&path)?).map_err(|error| {
                    Failure::new(
                        Exit::Failed,
                        format!("could not read {}: {error}", path.display()),
                    )
                })?;
            if self.seed.is_none_or(|seed| seed == saved.seed) {
                return Ok(saved);
            }
        }
        let mut random = [0; 8];
        random::fill(&mut random).map_err(|error| {
            Failure::new(Exit::Failed, format!("could not generate a seed: {error}"))
        })?;
        let seed = self.seed.unwrap_or_else(|| u64::from_le_bytes(random));
        Ok(Progress { seed, written: 0 })
    }

    fn save(&self, progress: Progress) -> Result<(), Failure> {
        let Some(path) = self.progress_file() else { return Ok(()) };
        let unfinished = path.with_extension("unfinished");
        std::fs::write(
            &unfinished,
            serde_json::to_vec(&progress).expect("numbers always serialize"),
        )?;
        Ok(std::fs::rename(&unfinished, &path)?)
    }

    fn show(&self, node: &MeshNode, progress: Progress, errors: &[String]) -> Result<(), Failure> {
        let status = node.status();
        let line = match self.output {
            Format::Table if errors.is_empty() => format!("{} {status}\n", self.name),
            Format::Table => format!("{} {status} ({})\n", self.name, errors.join("; ")),
            Format::Json => format!("{}\n", status_json(&self.name, node, progress, errors)),
        };
        Ok(output::write(&line)?)
    }
}

fn status_json(name: &str, node: &MeshNode, progress: Progress, errors: &[String]) -> Value {
    let status = node.status();
    json!({
        "name": name,
        "peer_id": node.id().to_string(),
        "addresses": node.address().sockets,
        "links": status.links,
        "link_errors": errors,
        "blocked_peers": status.blocked_peers,
        "documents": status.documents,
        "tombstones": status.tombstones,
        "written": status.written,
        "written_in_all_runs": progress.written,
        "stored": status.stored,
        "pushed": status.pushed,
        "bytes_sent": status.bytes_sent,
        "bytes_received": status.bytes_received,
        "acknowledged": status.acknowledged,
        "dropped": status.dropped,
        "malformed": status.malformed,
    })
}

/// Parses `<endpoint id or name>@address:port`.
fn peer_address(text: &str, formation_secret: &[u8]) -> Result<PeerAddress, Failure> {
    let unusable =
        || Failure::new(Exit::Usage, format!("{text:?} is not <endpoint id or name>@address:port"));
    let (who, address) =
        text.rsplit_once('@').filter(|(who, _)| !who.is_empty()).ok_or_else(unusable)?;
    let socket: SocketAddr = address.parse().map_err(|_| unusable())?;
    let id = who.parse().unwrap_or_else(|_| endpoint_id(formation_secret, who));
    Ok(PeerAddress { id, sockets: vec![socket] })
}
