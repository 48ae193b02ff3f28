//! Runs the benchmarks in order: rounds, sides and rows.

use std::path::{Path, PathBuf};

use super::baselines::Baselines;
use super::jetstream::JetStream;
use super::journal::Journal;
use super::machine::Machine;
use super::report::{OURS, Report, Run};
use super::sample::Sample;
use super::sides::{self, Side};
use super::suite::{self, Throughput};
use super::{
    BenchArguments, RunParameters, Suite, enrollment, failover, growth, handover, inventory, mesh,
    pipeline, plots, table,
};

/// How long clients write before the leader receives SIGTERM, as a multiple of the load duration. By default,
/// this is about as long as the node takes to shut down.
const UNDISTURBED_LOADS: u32 = 3;

/// Runs the benchmarks, prints the table, and writes the requested output files.
///
/// # Errors
/// A measurement failed. The others are still run and written.
pub(super) async fn run(arguments: BenchArguments) -> anyhow::Result<()> {
    if let Some(devices) = &arguments.fleet.fleet_floor {
        return super::fleet::floor::serve(devices).await;
    }
    match arguments.suite {
        Suite::Core => {}
        Suite::Inventory => return inventory::run(&arguments).await,
        Suite::Enrollment => return enrollment::run(&arguments).await,
        Suite::Delivery => return super::delivery::run(&arguments).await,
        Suite::Fleet => return super::fleet::run(&arguments).await,
        Suite::Links => return super::links::run(&arguments).await,
        Suite::Mesh => return mesh::run(&arguments).await,
        Suite::Query => return super::query::run(&arguments).await,
        Suite::Scaling => return super::scaling::run(&arguments).await,
        Suite::Payload => return super::payload::run(&arguments).await,
    }
    let data = arguments.data_directory();
    std::fs::create_dir_all(&data)?;
    let baselines = if arguments.alone {
        Baselines::none()
    } else {
        Baselines::find(&arguments.etcd, arguments.nats_server.as_deref())
    };
    for (_, name) in &baselines.missing {
        eprintln!(
            "{name} is not installed (.ci/bench installs it): its rows can't meet their targets"
        );
    }
    let report = Report::new(baselines.missing.clone());
    let parameters = arguments.parameters();
    let mut bench = Bench { arguments, parameters, baselines, data, report, failures: Vec::new() };
    for round in 0..bench.parameters.rounds {
        bench.round(round).await;
    }
    bench.large_state().await;
    bench.arguments.remove_temporary_data();
    bench.finish()
}

struct Bench {
    arguments: BenchArguments,
    parameters: RunParameters,
    baselines: Baselines,
    data: PathBuf,
    report: Report,
    failures: Vec<String>,
}

impl Bench {
    /// Measures every row once on every side. The side that goes first alternates.
    async fn round(&mut self, round: usize) {
        if self.wants_cluster() {
            let mut sides = self.start_sides(round).await;
            let rows: Vec<_> = self.throughput().collect();
            for (number, row) in rows.into_iter().enumerate() {
                self.print_progress(round, row.name);
                self.throughput_row(row, &mut sides, round, number).await;
            }
            let first = round % sides.len().max(1);
            sides.rotate_left(first);
            // Rows that stop nodes come last. Each side starts after the previous side's nodes have exited.
            for side in sides {
                let name = side.name.clone();
                self.print_progress(round, &name);
                let measured = self.alone(side, round).await;
                self.record_failure(&name, measured);
            }
        }
        let wanted: Vec<_> =
            suite::JOURNAL.into_iter().filter(|row| self.arguments.wants(row.0)).collect();
        if !wanted.is_empty() {
            self.print_progress(round, "journal");
            let measured = self.journal(&wanted, round).await;
            self.record_failure("journal", measured);
        }
    }

    async fn start_sides(&mut self, round: usize) -> Vec<Side> {
        self.print_progress(round, "starting the nodes of all sides");
        let registers = self.throughput().map(|row| row.clients).max().unwrap_or(0).max(64);
        let mut sides = Vec::new();
        let baselines = self.baselines.etcd.clone();
        for baseline in std::iter::once(None).chain(baselines.iter().map(Some)) {
            match Side::start(baseline, &self.data, registers).await {
                Ok(side) => sides.push(side),
                Err(error) => self.record_failure(sides::name(baseline), Err(error)),
            }
        }
        sides
    }

    /// Measures a row on every side. A side that fails is excluded from the rest of the round.
    async fn throughput_row(
        &mut self,
        row: &'static Throughput,
        sides: &mut Vec<Side>,
        round: usize,
        number: usize,
    ) {
        let count = sides.len();
        let mut failed = Vec::new();
        for turn in 0..count {
            let index = (round + number + turn) % count;
            if row.http1 && sides[index].name != OURS {
                continue;
            }
            sides::wait_until_idle(
                &sides.iter().map(|side| &side.cluster.servers).collect::<Vec<_>>(),
            )
            .await;
            let side = &mut sides[index];
            match side.measure(row, self.parameters.load).await {
                Ok(sample) => self.report.add(row.name, &side.name, round, sample),
                Err(error) => {
                    failed.push(side.name.clone());
                    self.record_failure(&side.name, Err(error));
                }
            }
        }
        sides.retain(|side| !failed.contains(&side.name));
    }

    fn wants_cluster(&self) -> bool {
        let others = [suite::FAILOVER, suite::HANDOVER, suite::MESH, suite::MESH_BACKLOG];
        self.throughput().next().is_some() || others.iter().any(|name| self.arguments.wants(name))
    }

    fn throughput(&self) -> impl Iterator<Item = &'static Throughput> + use<'_> {
        suite::THROUGHPUT.iter().filter(|row| self.arguments.wants(row.name))
    }

    /// Measures the rows in which sides can't take turns: rows that stop nodes, and rows without a
    /// baseline.
    async fn alone(&mut self, side: Side, round: usize) -> anyhow::Result<()> {
        let Side { name, directory, mut cluster } = side;
        let wants_mesh =
            [suite::MESH, suite::MESH_BACKLOG].iter().any(|name| self.arguments.wants(name));
        if name == OURS && wants_mesh {
            let samples = pipeline::measure(&mut cluster, &directory, self.parameters.load).await?;
            self.report.add(suite::MESH, &name, round, samples.stream);
            self.report.add(suite::MESH_BACKLOG, &name, round, samples.backlog);
        }
        if name == OURS && self.arguments.wants(suite::HANDOVER) {
            self.handover(&mut cluster, &directory, round).await?;
        }
        if self.arguments.wants(suite::FAILOVER) {
            for gap in failover::measure(&mut cluster, self.parameters.kills).await? {
                self.report.add(suite::FAILOVER, &name, round, Sample::of(gap));
            }
        }
        Ok(())
    }

    async fn handover(
        &mut self,
        cluster: &mut super::cluster::Cluster,
        directory: &Path,
        round: usize,
    ) -> anyhow::Result<()> {
        let undisturbed = self.parameters.load * UNDISTURBED_LOADS;
        let result =
            handover::measure(cluster, directory, self.parameters.changes, undisturbed).await?;
        for (index, gap) in result.gaps_ms.iter().enumerate() {
            let failed = if index == 0 { result.failed } else { 0 };
            self.report.add(suite::HANDOVER, OURS, round, Sample { failed, ..Sample::of(*gap) });
        }
        let slowest = result.slowest_ms.iter().copied().fold(0.0, f64::max);
        let note = format!(
            "round {}: {} requests, {} failed, the slowest took {slowest:.0} ms; the longest time without an \
             acknowledged write was {:.0} ms in the {} s before the signal, {:.0} ms until the node exited{}",
            round + 1,
            result.requests,
            result.failed,
            result.undisturbed_ms,
            undisturbed.as_secs_f64(),
            result.leaving_ms,
            result.disturbances(),
        );
        self.report.note(suite::HANDOVER, note);
        Ok(())
    }

    /// Measures the gateway's journal and JetStream alternately.
    async fn journal(
        &mut self,
        rows: &[(&'static str, usize)],
        round: usize,
    ) -> anyhow::Result<()> {
        let load = self.parameters.load;
        let mut ours = Journal::start(&self.data.join("journal")).await?;
        let mut theirs = match &self.baselines.nats {
            Some(program) => {
                let nodes = JetStream::start(&program.binary, &self.data.join("jetstream")).await?;
                Some((program.name.clone(), nodes))
            }
            None => None,
        };
        for (number, (row, in_flight)) in rows.iter().enumerate() {
            for turn in 0..2 {
                let mut servers = vec![ours.servers()];
                servers.extend(theirs.iter().map(|(_, nodes)| nodes.servers()));
                sides::wait_until_idle(&servers).await;
                if (round + number + turn).is_multiple_of(2) {
                    let sample = ours.measure(*in_flight, load).await?;
                    self.report.add(row, OURS, round, sample);
                } else if let Some((name, nodes)) = &mut theirs {
                    let sample = nodes.measure(*in_flight, load).await?;
                    self.report.add(row, name, round, sample);
                }
            }
        }
        Ok(())
    }

    /// Measures the large-state rows.
    async fn large_state(&mut self) {
        let rows = [suite::RESTART, suite::RESTART_KILLED, suite::MEMORY, suite::GROWTH];
        if !rows.iter().any(|name| self.arguments.wants(name)) {
            return;
        }
        let RunParameters { sizes, rounds, load, .. } = self.parameters;
        eprintln!("large state: {} records", sizes.many);
        let directory = self.data.join("large");
        let measured = growth::measure(&directory, sizes, rounds, load).await;
        match measured {
            Err(error) => self.record_failure("large state", Err(error)),
            Ok(growth) => self.add_growth(growth),
        }
    }

    fn add_growth(&mut self, growth: growth::Growth) {
        let sizes = self.parameters.sizes;
        for (row, values) in [
            (suite::RESTART, growth.ready_after_stop),
            (suite::RESTART_KILLED, growth.ready_after_kill),
            (suite::MEMORY, vec![growth.memory_mib]),
        ] {
            for (round, value) in values.into_iter().enumerate() {
                self.report.add(row, OURS, round, Sample::of(value));
            }
        }
        let smaller = format!("{} records", sizes.few);
        for (side, samples) in [(OURS, growth.writes_many), (&smaller, growth.writes_few)] {
            for (round, sample) in samples.into_iter().enumerate() {
                self.report.add(suite::GROWTH, side, round, sample);
            }
        }
        for note in growth.notes {
            self.report.note(suite::MEMORY, note);
        }
        if sizes.many < 1_000_000 {
            for row in [suite::RESTART, suite::RESTART_KILLED, suite::MEMORY, suite::GROWTH] {
                let note = format!("with {} records instead of 1 M", sizes.many);
                self.report.note(row, note);
            }
        }
    }

    fn print_progress(&self, round: usize, what: &str) {
        eprintln!("round {} of {}: {what}", round + 1, self.parameters.rounds);
    }

    fn record_failure(&mut self, what: &str, measured: anyhow::Result<()>) {
        if let Err(error) = measured {
            eprintln!("{what} failed: {error:#}");
            self.failures.push(format!("{what}: {error:#}"));
        }
    }

    fn finish(self) -> anyhow::Result<()> {
        let Self { arguments, parameters, baselines, report, failures, .. } = self;
        let run = Run {
            commit: arguments.commit.clone(),
            machine: Machine::this(),
            opponents: baselines.names(),
            rounds: parameters.rounds as u32,
            seconds: parameters.load.as_secs_f64(),
            quick: arguments.quick,
            rows: report.outcomes(&suite::ROWS, |name| arguments.wants(name)),
            failures: failures.clone(),
        };
        table::print(&run);
        for directory in arguments.plots.iter().chain(&arguments.docs) {
            plots::write(directory, &run)?;
        }
        arguments.write_results("core", &serde_json::to_value(&run)?)?;
        if !failures.is_empty() {
            anyhow::bail!("{} measurements failed:\n{}", failures.len(), failures.join("\n"));
        }
        Ok(())
    }
}
