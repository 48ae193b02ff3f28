//! The benchmarks behind `peat-gateway bench`.
//!
//! ```text
//!   rounds ─► three gateway nodes ─┬─► clients, in turn                 ┐
//!             three etcd nodes of  │                                    │
//!             each version ────────┴─► kills · planned changes, alone ──┼─► report ─► table, JSON, plots
//!             journal: leader's appends · JetStream's publishes ────────┤
//!   once   ─► a large state: restarts, memory, writes ──────────────────┘
//! ```
//!
//! * [`suite`]: the rows and their targets. * [`baselines`]: the baselines.
//! * [`servers`], [`cluster`], [`gateway`], [`etcd`]: processes. * [`machine`]: their resource usage.
//! * [`sides`]: the order in which the systems are put under load.
//! * [`load`] over [`http`], in [`protocol`]: clients.
//! * [`failover`], [`handover`], [`journal`] ([`jetstream`]), [`growth`], [`pipeline`]: other rows.
//! * [`delivery`], [`enrollment`], [`fleet`], [`inventory`], [`links`], [`mesh`], [`payload`], [`query`], [`scaling`]: separate suites.
//! * [`sample`], [`report`], [`table`], [`plots`]: results. * [`pages`]: the documentation.
//!
//! Everything runs on one machine. The servers and the load generator share its CPUs, so only ratios within
//! one run are meaningful. Both sides use the same client, number of connections and value size, use no TLS,
//! and sync before they acknowledge. Only one side is under load at a time.

mod baselines;
mod cluster;
mod delivery;
mod devices;
mod disk;
mod enrollment;
mod etcd;
mod failover;
mod fleet;
mod gateway;
mod growth;
mod handover;
mod http;
mod inventory;
mod issuer;
#[cfg_attr(not(feature = "nats"), path = "no_jetstream.rs")]
mod jetstream;
mod journal;
mod keys;
mod links;
mod load;
mod machine;
mod mesh;
mod pages;
mod payload;
mod pipeline;
mod plots;
mod protocol;
mod query;
mod report;
mod run;
mod sample;
mod scaling;
mod servers;
mod sides;
mod suite;
mod table;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Parser, ValueEnum};
use peat_gateway_cli::tool::{SinkServers, on_all_cores};
use peat_gateway_cli::{Exit, Failure, parse_and_run};
use serde_json::{Value, json};

/// The load generator shares the CPUs with the servers, so its allocations must be cheap.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    parse_and_run(std::env::args_os(), |arguments| {
        on_all_cores(run::run(arguments))?
            .map_err(|error| Failure::new(Exit::Failed, format!("{error:#}")))
    })
}

/// Measure this gateway's performance, and compare it with etcd if installed
#[derive(Parser, Clone, Debug)]
#[command(bin_name = "peat-gateway bench", version)]
struct BenchArguments {
    /// The set of benchmarks to run
    #[arg(long, value_enum, default_value_t)]
    suite: Suite,
    /// Number of rounds; the systems alternate, and each row shows the median, minimum and maximum (3 by default
    /// in the fleet suite)
    #[arg(long, default_value_t = 5, default_value_if("suite", "fleet", "3"))]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Seconds of load per measurement (30 by default in the fleet suite)
    #[arg(long, default_value_t = 5, default_value_if("suite", "fleet", "30"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of times each system's leader is killed, across all rounds
    #[arg(long, default_value_t = 30)]
    kills: u32,
    /// Number of times the gateway's leader is stopped gracefully under load, across all rounds
    #[arg(long, default_value_t = 10)]
    changes: u32,
    /// Number of records in the large state; the targets of its rows assume one million
    #[arg(long, default_value_t = 1_000_000)]
    records: usize,
    /// Run one sub-second round per row on a small state, to check that the benchmarks work
    #[arg(long)]
    quick: bool,
    /// Also measure the gateway with one HTTP/1.1 connection per client
    #[arg(long)]
    http1: bool,
    /// Run only rows whose name contains this text; may be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Write all rows to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write plots into this directory
    #[arg(long, value_name = "DIR")]
    plots: Option<PathBuf>,
    /// Add the measured rows to the suite's JSON file in this directory, and update the tables and plots of its
    /// README.md and fleet.md
    #[arg(long, value_name = "DIR")]
    docs: Option<PathBuf>,
    /// The commit being measured, recorded with the results
    #[arg(long, value_name = "HASH")]
    commit: Option<String>,
    /// An etcd binary to compare with, instead of the binaries that .ci/bench installs; may be
    /// repeated
    #[arg(long, value_name = "PATH")]
    etcd: Vec<PathBuf>,
    /// The nats-server binary to compare with, instead of the one that .ci/bench installs
    #[arg(long, value_name = "PATH")]
    nats_server: Option<PathBuf>,
    /// Measure only the gateway, without etcd, NATS and the sync servers
    #[arg(long, conflicts_with_all = ["etcd", "nats_server"])]
    alone: bool,
    /// Keep the servers' data in DIR/peat-bench-data; defaults to a temporary directory
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The servers for the suites `delivery`, `fleet` and `scaling`.
    #[command(flatten)]
    servers: SinkServers,
    /// Directory with the libraries of Kafka Connect and its file source, to compare the Kafka sink with
    #[arg(long, value_name = "DIR", requires = "kafka")]
    kafka_connect: Option<PathBuf>,
    /// The options of the `fleet` suite.
    #[command(flatten)]
    fleet: fleet::FleetArguments,
}

/// A set of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Suite {
    /// Writes, reads, failover, journal, large state
    #[default]
    Core,
    /// Enrollment by audit log size and with a provider token; only the options `rounds`, `seconds`, `json`, `docs` and `data` apply
    Enrollment,
    /// Lists of 10,000 labeled devices; same options as `enrollment`
    Inventory,
    /// A mesh node that reconnects with many documents, and the cost of a change after an hour; same options as `enrollment`
    Mesh,
    /// Delivery of a backlog and of live changes to each sink type; same options as `enrollment`, plus `only` and the servers
    Delivery,
    /// The `state` payload beside `patches`, from a device to a file sink, by length of history; only the options `rounds`, `json`, `docs` and `data` apply
    Payload,
    /// Many devices that write at a fixed rate, compared with sync servers; also relays, failover, memory, idle cost and old documents
    Fleet,
    /// The traffic and latency of a device behind a slow link, compared with two devices; only the options `only`, `json`, `docs` and `data` apply
    Links,
    /// The first page of queries over 100,000 documents, and the latency of writes beside them; only the options `rounds`, `json`, `docs` and `data` apply
    Query,
    /// Every listing, query, export and job whose cost grows with the data, at two sizes; only the options `only`, `postgres`, `json`, `docs` and `data` apply
    Scaling,
}

/// The sizes and durations derived from the arguments.
#[derive(Clone, Copy, Debug)]
struct RunParameters {
    rounds: usize,
    load: Duration,
    kills: usize,
    changes: usize,
    sizes: growth::Sizes,
}

/// Number of records in the small state that the large state is compared with.
const FEW_RECORDS: usize = 10_000;
/// How long nodes stay idle before their memory is read.
const REST: Duration = Duration::from_secs(10);

impl BenchArguments {
    fn parameters(&self) -> RunParameters {
        if self.quick {
            let sizes = growth::Sizes { few: 20, many: 200, rest: Duration::ZERO };
            let load = Duration::from_millis(200);
            return RunParameters { rounds: 1, load, kills: 1, changes: 1, sizes };
        }
        let rounds = self.rounds as usize;
        let few = FEW_RECORDS.min(self.records);
        RunParameters {
            rounds,
            load: Duration::from_secs(self.seconds),
            kills: (self.kills as usize).div_ceil(rounds),
            changes: (self.changes as usize).div_ceil(rounds),
            sizes: growth::Sizes { few, many: self.records, rest: REST },
        }
    }

    /// Returns the directory of the servers' data, whose subdirectories are deleted. It is never `--data` itself,
    /// which may be a disk with other data, such as a real `etcd`.
    fn data_directory(&self) -> PathBuf {
        let temporary = || std::env::temp_dir().join(format!("peat-bench-{}", std::process::id()));
        self.data.as_ref().map_or_else(temporary, |data| data.join("peat-bench-data"))
    }

    fn remove_temporary_data(&self) {
        if self.data.is_none() {
            std::fs::remove_dir_all(self.data_directory()).ok();
        }
    }

    /// Runs a separate suite in its own data directory, and writes its rows.
    async fn run_suite(
        &self,
        name: &str,
        measure: impl AsyncFnOnce(&Path) -> anyhow::Result<Vec<Value>>,
    ) -> anyhow::Result<()> {
        let rows = Box::pin(measure(&self.data_directory().join(name))).await;
        self.remove_temporary_data();
        let run =
            json!({ "commit": self.commit, "machine": machine::Machine::this(), "rows": rows? });
        self.write_results(name, &run)
    }

    /// Writes a suite's run to the `json` file and to the `docs` directory, if they are given.
    fn write_results(&self, suite: &str, run: &Value) -> anyhow::Result<()> {
        self.json.iter().try_for_each(|file| write_file(file, &format!("{run:#}\n")))?;
        self.docs.iter().try_for_each(|directory| pages::publish(directory, suite, run))
    }

    /// Whether a row is selected.
    fn wants(&self, name: &str) -> bool {
        let http1 = self.http1 || !name.starts_with(suite::HTTP1);
        http1 && (self.only.is_empty() || self.only.iter().any(|text| name.contains(text.as_str())))
    }
}

fn write_file(file: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(file, text).with_context(|| format!("could not write {}", file.display()))?;
    eprintln!("wrote {}", file.display());
    Ok(())
}
