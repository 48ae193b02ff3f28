//! The `fleet` suite: many devices that each write about once a second.
//!
//! ```text
//!   load ─► devices ─┬─ QUIC ──────► three gateway nodes ─► file sinks ─┐
//!                    ├─ QUIC ──────► the floor ─────────────── acks ────┼─► ledger ─► report
//!                    └─ WebSocket ─► a sync server ─────────── acks ────┘
//! ```
//!
//! * [`document`], [`saved`], [`device`], [`quic`], [`websocket`], [`track`]: devices. * [`load`], [`ledger`]: writes and arrivals.
//! * [`deployment`], [`postgres`]: the gateway's side. * [`sync_server`], [`floor`]: the baselines.
//! * [`steady`], [`sizes`], [`sustained`], [`large_formation`], [`relays`], [`footprint`], [`disk`], [`age`], [`resend`]: measurements.
//! * [`rows`] has the targets.
//! * [`soak`] is a simulated month, which runs instead of the rows.

mod age;
mod deployment;
mod device;
mod disk;
mod document;
mod fields;
pub(super) mod floor;
mod footprint;
mod large_formation;
mod ledger;
mod load;
mod postgres;
mod quic;
mod relays;
mod resend;
mod rows;
mod saved;
mod sizes;
mod soak;
mod steady;
mod sustained;
mod sync_server;
mod track;
mod websocket;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use clap::builder::RangedU64ValueParser;
use peat_gateway_mesh::node::profile::PeatMesh;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::age::AgeSizes;
use self::device::SyncStyle;
use self::load::Schedule;
use self::relays::Rings;
pub(super) use self::rows::SIZES;
use self::sustained::{Minutes, SITE_STYLES, Site};
use self::sync_server::{SyncServer, Trial};
pub(super) use self::track::TrackWriter;
use crate::machine::Machine;
use crate::report::{OURS, Report, Run};
use crate::sample::Sample;
use crate::{BenchArguments, REST, table};

/// The rate at which CPU time is compared if a sync server can't keep up with the full load.
const FALLBACK_CHANGES_PER_SECOND: f64 = 500.0;
/// Maximum number of devices in a formation, which is the gateway's limit for static peers.
const FORMATION_DEVICES_MAX: usize = 64;
/// How long the load runs before it is measured, so that the devices' first checks have ended, caches are filled, and
/// Node.js has compiled its code.
const WARM_UP: Duration = Duration::from_secs(20);
/// How many times less often devices write in the row `fleet/infrequent`.
const INFREQUENT_DIVISOR: f64 = 5.0;

const SYNC_SERVERS: [SyncServer; 2] = [sync_server::SAMOD, sync_server::AUTOMERGE_REPO];

/// The options of the `fleet` suite.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Options of the fleet suite")]
pub(super) struct FleetArguments {
    /// Number of devices; at most 64 per formation
    #[arg(long, default_value_t = 1_000, value_parser = count())]
    devices: usize,
    /// Number of formations
    #[arg(long, default_value_t = 100, value_parser = count())]
    formations: usize,
    /// Number of organizations, each with one sink; limited to the number of formations
    #[arg(long, default_value_t = 10, value_parser = count())]
    organizations: usize,
    /// Changes per second that each device writes
    #[arg(long, default_value_t = 1.0)]
    rate: f64,
    /// Duration of the rows fleet/sustained and fleet/site/sustained
    #[arg(long, default_value_t = 15, value_parser = count())]
    minutes: usize,
    /// Documents per formation in the row fleet/memory/documents
    #[arg(long, default_value_t = 10_000, value_parser = count())]
    documents: usize,
    /// Number of earlier updates in the rows fleet/age and fleet/age/resend
    #[arg(long, default_value_t = 100_000, value_parser = count())]
    updates: usize,
    /// Instead of measuring rows, simulate this many days of a small fleet with faults and history retention
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(4..=365))]
    soak: Option<u32>,
    /// Run as the floor's process, for the devices in this file
    #[arg(long, value_name = "FILE", hide = true)]
    pub(super) fleet_floor: Option<PathBuf>,
}

fn count() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=1_000_000)
}

/// The size of a fleet. Formations are spread evenly over the organizations, and devices over the formations.
#[derive(Clone, Copy)]
struct Shape {
    devices: usize,
    formations: usize,
    organizations: usize,
}

impl Shape {
    fn devices_in(self, formation: usize) -> usize {
        self.devices / self.formations + usize::from(formation < self.devices % self.formations)
    }

    /// Returns a fleet with formations of about the same size.
    fn resized(self, devices: usize) -> Self {
        let formations = (self.formations * devices).div_ceil(self.devices);
        Self { devices, formations, organizations: self.organizations.min(formations) }
    }
}

/// The sizes and durations derived from the arguments.
#[derive(Clone, Copy)]
struct FleetParameters {
    rounds: usize,
    shape: Shape,
    schedule: Schedule,
    documents: usize,
    age: AgeSizes,
    minutes: Minutes,
    rings: Rings,
    /// Changes per device in the rows for disk space and for frequently updated documents.
    disk_updates: usize,
    /// How long nodes are left idle before they are measured.
    rest: Duration,
}

impl FleetParameters {
    fn of(arguments: &BenchArguments) -> anyhow::Result<Self> {
        if arguments.quick {
            let rest = Duration::from_millis(200);
            return Ok(Self {
                rounds: 1,
                shape: Shape { devices: 7, formations: 3, organizations: 2 },
                schedule: Schedule { changes_per_second: 35.0, warm_up: rest, window: rest * 4 },
                documents: 20,
                age: AgeSizes { history: 100, measured: 10 },
                minutes: Minutes { count: 2, each: rest * 2 },
                rings: Rings { formations: 1, devices: 3 },
                disk_updates: 10,
                rest,
            });
        }
        let FleetArguments { devices, formations, organizations, rate, documents, updates, .. } =
            arguments.fleet;
        ensure!((0.1..=1000.0).contains(&rate), "invalid --rate {rate}: use 0.1 to 1000");
        let formations_min = devices.div_ceil(FORMATION_DEVICES_MAX);
        ensure!(
            formations >= formations_min,
            "a formation dials at most {FORMATION_DEVICES_MAX} devices: lower --devices, or use \
             --formations {formations_min} or more"
        );
        Ok(Self {
            rounds: arguments.rounds as usize,
            shape: Shape { devices, formations, organizations: organizations.min(formations) },
            schedule: Schedule {
                changes_per_second: rate * devices as f64,
                warm_up: WARM_UP,
                window: Duration::from_secs(arguments.seconds),
            },
            documents,
            age: AgeSizes { history: updates, measured: 300 },
            minutes: Minutes { count: arguments.fleet.minutes, each: Duration::from_secs(60) },
            rings: Rings { formations: 3, devices: 20 },
            disk_updates: 300,
            rest: REST,
        })
    }
}

/// Measures the selected rows, prints the table, and writes the requested output files.
///
/// # Errors
/// The options are invalid, a measurement failed, or the gateway lost a change. The other rows are still
/// measured and written.
pub(super) async fn run(arguments: &BenchArguments) -> anyhow::Result<()> {
    let parameters = FleetParameters::of(arguments)?;
    // Each device has its own sockets. If the limit can't be raised, binding them reports it.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).ok();
    let directory = arguments.data_directory().join("fleet");
    if let Some(days) = arguments.fleet.soak {
        let verdict = Box::pin(soak::run(&directory, days)).await;
        arguments.remove_temporary_data();
        return verdict;
    }
    let (installed, missing): (Vec<_>, Vec<_>) =
        SYNC_SERVERS.into_iter().partition(|server| !arguments.alone && server.is_installed());
    let report = Report::new(
        missing.iter().map(|server| (server.baseline, server.name.to_owned())).collect(),
    );
    let installed = installed.iter().map(|server| server.name).collect();
    let failures = Vec::new();
    let mut fleet = Fleet { arguments, parameters, directory, installed, report, failures };
    for round in 0..parameters.rounds {
        Box::pin(fleet.round(round)).await;
    }
    fleet.sizes().await;
    for row in rows::MEASURED_ONCE {
        if arguments.wants(row) {
            eprintln!("{row}");
            let measured = Box::pin(fleet.measure_once(row)).await;
            fleet.record_failure(row, measured);
        }
    }
    arguments.remove_temporary_data();
    fleet.finish()
}

struct Fleet<'a> {
    arguments: &'a BenchArguments,
    parameters: FleetParameters,
    directory: PathBuf,
    /// The names of the sync servers that are installed.
    installed: Vec<&'static str>,
    report: Report,
    failures: Vec<String>,
}

impl Fleet<'_> {
    /// Puts the gateway and the baselines under the steady load, one after another.
    async fn round(&mut self, round: usize) {
        use rows::{
            AUTOMERGE_REPO, DATAGRAMS, FAILOVER, FLOOR, LEADER_CPU, LEADER_MEMORY, SAMOD, STEADY,
        };
        let arguments = self.arguments;
        let loaded =
            [STEADY, LEADER_CPU, LEADER_MEMORY, DATAGRAMS, FAILOVER, AUTOMERGE_REPO, SAMOD, FLOOR];
        if !loaded.iter().any(|row| arguments.wants(row)) {
            return;
        }
        let ours = match self.gateway(round).await {
            Ok(ours) => ours,
            Err(error) => return self.record_failure(STEADY, Err(error)),
        };
        for server in SYNC_SERVERS.into_iter().filter(|server| arguments.wants(server.row)) {
            if self.installed.contains(&server.name) {
                let measured = self.sync_server(server, round, ours.clone()).await;
                self.record_failure(server.row, measured);
            } else {
                self.report.add(server.row, OURS, round, ours.clone());
            }
        }
        if arguments.wants(FLOOR) {
            self.print_progress(round, "the floor");
            let FleetParameters { shape, schedule, .. } = self.parameters;
            self.report.add(FLOOR, OURS, round, ours);
            let measured = floor::measure(&self.directory, shape.devices, schedule).await;
            let measured = measured.map(|floor| self.report.add(FLOOR, "floor", round, floor));
            self.record_failure(FLOOR, measured);
        }
    }

    /// Measures the gateway's rows, and returns its CPU time per change.
    async fn gateway(&mut self, round: usize) -> anyhow::Result<Sample> {
        self.print_progress(round, OURS);
        let FleetParameters { shape, schedule, .. } = self.parameters;
        let with_failover = self.arguments.wants(rows::FAILOVER);
        let steady = steady::measure(&self.directory, shape, schedule, with_failover).await?;
        if round == 0 {
            let Shape { devices, formations, organizations } = shape;
            let note = format!(
                "{devices} devices in {formations} formations of {organizations} organizations write {:.0} \
                 changes/s",
                schedule.changes_per_second
            );
            self.report.note(rows::STEADY, note);
        }
        let cpu = steady.cpu();
        let lost = steady.failover.as_ref().unwrap_or(&steady.delivery).failed;
        if lost > 0 {
            self.failures.push(format!("round {}: {lost} changes never reached a sink", round + 1));
        }
        self.report.add(rows::STEADY, OURS, round, steady.delivery);
        self.report.add(rows::LEADER_CPU, OURS, round, Sample::of(steady.leader_us));
        self.report.add(rows::LEADER_MEMORY, OURS, round, Sample::of(steady.leader_mib));
        self.report.add(rows::DATAGRAMS, OURS, round, Sample::of(steady.datagrams));
        if let Some(failover) = steady.failover {
            self.report.add(rows::FAILOVER, OURS, round, failover);
        }
        Ok(cpu)
    }

    /// Measures the baseline. If it needs fewer devices or a lower rate, the gateway is measured again with those.
    async fn sync_server(
        &mut self,
        server: SyncServer,
        round: usize,
        mut ours: Sample,
    ) -> anyhow::Result<()> {
        let FleetParameters { mut shape, mut schedule, .. } = self.parameters;
        if shape.devices > server.devices_max {
            schedule.changes_per_second *= server.devices_max as f64 / shape.devices as f64;
            shape = shape.resized(server.devices_max);
            self.print_progress(round, &format!("{OURS} again with {} devices", shape.devices));
            ours = steady::measure(&self.directory, shape, schedule, false).await?.cpu();
        }
        self.print_progress(round, server.name);
        let mut trial = Trial::run(server, &self.directory, shape.devices, schedule).await?;
        let mut note = format!("round {}: {}", round + 1, trial.describe());
        if !trial.has_kept_up() && schedule.changes_per_second > FALLBACK_CHANGES_PER_SECOND {
            drop(trial);
            schedule.changes_per_second = FALLBACK_CHANGES_PER_SECOND;
            self.print_progress(round, "both sides again at the fallback rate");
            ours = steady::measure(&self.directory, shape, schedule, false).await?.cpu();
            trial = Trial::run(server, &self.directory, shape.devices, schedule).await?;
            note += &format!(", so both sides were measured at a lower rate: {}", trial.describe());
        }
        self.report.note(server.row, note);
        self.report.add(server.row, OURS, round, ours);
        self.report.add(server.row, server.name, round, trial.finish().await?);
        Ok(())
    }

    /// Measures one of the rows that have no rounds.
    async fn measure_once(&mut self, row: &'static str) -> anyhow::Result<()> {
        let FleetParameters {
            shape, schedule, documents, age, minutes, disk_updates, rest, ..
        } = self.parameters;
        let directory = &self.directory;
        let postgres = self.arguments.servers.postgres.as_deref();
        let site = Site { shape, schedule, styles: &SITE_STYLES, postgres };
        let (sample, note) = match row {
            rows::INFREQUENT => {
                let changes_per_second = schedule.changes_per_second / INFREQUENT_DIVISOR;
                let schedule = Schedule { changes_per_second, ..schedule };
                let steady = steady::measure(directory, shape, schedule, false).await?;
                (
                    Some(Sample { failed: steady.delivery.failed, ..Sample::of(steady.leader_us) }),
                    None,
                )
            }
            rows::IDLE_CLUSTER => {
                let sample = footprint::idle_cluster(directory, rest, schedule.window).await?;
                (Some(sample), None)
            }
            rows::IDLE_FORMATION => {
                let (sample, note) =
                    footprint::idle_formation(directory, shape.formations, rest).await?;
                (Some(sample), Some(note))
            }
            rows::DOCUMENTS => {
                let (sample, note) = footprint::with_documents(directory, shape, documents).await?;
                (Some(sample), Some(note))
            }
            rows::HOT_DOCUMENTS => {
                let (sample, note) =
                    footprint::hot_documents(directory, shape, disk_updates).await?;
                (Some(sample), Some(note))
            }
            rows::SUSTAINED => {
                let files = Site { styles: &[SyncStyle::ResetsState], postgres: None, ..site };
                let (sample, note) = sustained::worst_minute(directory, files, minutes).await?;
                (Some(sample), Some(note))
            }
            rows::SITE_SUSTAINED => {
                let (sample, note) = sustained::worst_minute(directory, site, minutes).await?;
                (Some(sample), Some(note))
            }
            rows::CAPACITY => {
                let steps_max = if self.arguments.quick { 1 } else { usize::MAX };
                if site.postgres.is_some() {
                    let files = Site { postgres: None, ..site };
                    let (sample, note) = sustained::capacity(directory, files, steps_max).await?;
                    self.report.add(row, "file sinks", 0, sample);
                    self.report.note(row, note);
                }
                let (sample, note) = sustained::capacity(directory, site, steps_max).await?;
                (Some(sample), Some(note))
            }
            rows::LARGE_FORMATION => {
                let halves = large_formation::measure(directory, shape, schedule).await?;
                self.report.add(rows::OTHER_FORMATIONS, OURS, 0, halves.others);
                (Some(halves.large), None)
            }
            rows::RELAYS => {
                let polling = PeatMesh { pushes: true, ..PeatMesh::default() };
                return self.relays([row, rows::RELAYS_EVENTS], polling).await;
            }
            rows::FLOODING => {
                return self.relays([row, rows::FLOODING_EVENTS], PeatMesh::peat_node()).await;
            }
            rows::DISK => {
                let (sample, note) = disk::measure(directory, shape, disk_updates).await?;
                (Some(sample), Some(note))
            }
            rows::RESEND => {
                let (sample, note) =
                    resend::measure(directory, age.history, schedule.window).await?;
                (Some(sample), Some(note))
            }
            _ => {
                let measured = age::measure(directory, age, rest).await?;
                self.report.add(row, "first updates", 0, Sample::of(measured.first_us));
                self.report.note(row, format!("{} earlier updates", age.history));
                (measured.last_us.clone().ok().map(Sample::of), measured.last_us.err())
            }
        };
        sample.into_iter().for_each(|sample| self.report.add(row, OURS, 0, sample));
        note.into_iter().for_each(|note| self.report.note(row, note));
        Ok(())
    }

    async fn relays(
        &mut self,
        [cost, events]: [&'static str; 2],
        profile: PeatMesh,
    ) -> anyhow::Result<()> {
        let FleetParameters { rings, schedule, .. } = self.parameters;
        let isolated = relays::measure(&self.directory, rings, schedule, profile, false).await?;
        let relaying = relays::measure(&self.directory, rings, schedule, profile, true).await?;
        self.report.add(cost, "isolated devices", 0, isolated.leader_us);
        self.report.add(cost, OURS, 0, relaying.leader_us);
        self.report.add(events, OURS, 0, Sample::of(relaying.events_per_write));
        Ok(())
    }

    fn print_progress(&self, round: usize, what: &str) {
        eprintln!("round {} of {}: {what}", round + 1, self.parameters.rounds);
    }

    fn record_failure(&mut self, row: &str, measured: anyhow::Result<()>) {
        if let Err(error) = measured {
            eprintln!("{row} failed: {error:#}");
            self.failures.push(format!("{row}: {error:#}"));
        }
    }

    fn finish(self) -> anyhow::Result<()> {
        let Self { arguments, parameters, installed, report, failures, .. } = self;
        let run = Run {
            commit: arguments.commit.clone(),
            machine: Machine::this(),
            opponents: installed.into_iter().map(str::to_owned).collect(),
            rounds: parameters.rounds as u32,
            seconds: parameters.schedule.window.as_secs_f64(),
            quick: arguments.quick,
            rows: report.outcomes(&rows::ROWS, |name| arguments.wants(name)),
            failures,
        };
        table::print(&run);
        arguments.write_results("fleet", &serde_json::to_value(&run)?)?;
        let Run { failures, .. } = run;
        ensure!(
            failures.is_empty(),
            "{} measurements failed:\n{}",
            failures.len(),
            failures.join("\n")
        );
        Ok(())
    }
}
