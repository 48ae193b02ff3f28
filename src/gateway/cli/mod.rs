//! The command line of the binary.
//!
//! ```text
//!   main ──► Cli (arguments) ─┬─► serve, mesh-node          run until a signal
//!                             ├─► dev, bench                exec a separate program
//!                             ├─► org, formation, sink, …   client commands, in `peat_gateway_cli`
//!                             └─► config check, completions
//! ```

mod backup_source;
mod help;
mod man_pages;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use peat_gateway_cli::runtime::{
    TASK_SHUTDOWN_TIMEOUT, consensus_runtime, node_threads, on_all_cores, on_this_thread,
    on_threads,
};
use peat_gateway_cli::{Exit, Failure, chain, examples, output, parse_and_run, prepare, tool};
use peat_gateway_cluster::{StartError, build_version};
use peat_gateway_config::{Config, Flags, Problems, Process, telemetry};
use peat_gateway_crypto::mode;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_leader::LeaderWork;
use rustix::process::{getegid, geteuid};
use tokio::signal::unix::{SignalKind, signal};
use tracing::error;

use self::help::Grouped as _;
use crate::kubernetes::{repair, secrets};
use crate::serve::{self, ServeError};
use crate::{measure, otlp};

/// Control plane for Peat meshes. With no subcommand, runs `serve` with settings from the environment.
#[derive(Parser, Debug)]
#[command(name = "peat-gateway", version = version(), propagate_version = true, mut_subcommands = examples::add, grouped = ())]
pub struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Run a gateway node; defaults to a single-node cluster in ./data
    Serve(Box<Flags>),
    /// Run a demo in this terminal: three nodes and a simulated fleet (not in the container image)
    Dev(tool::Arguments),
    /// Write each server's certificates, secrets and configuration, and save a context for the cluster
    Prepare(Box<prepare::Arguments>),
    /// Simulate a device that writes documents into a formation
    MeshNode(Box<peat_gateway_cli::mesh_node::Arguments>),
    #[command(flatten)]
    Client(Box<peat_gateway_cli::Command>),
    /// Import the redb file or Postgres database of the single-node gateway into a running cluster
    Import(Box<peat_gateway_import::Arguments>),
    /// Benchmark this gateway, and compare it with etcd if installed (not in the container image)
    Bench(tool::Arguments),
    /// Run a node that appends to the journal on behalf of `bench`
    #[command(hide = true)]
    BenchJournalNode {
        /// Directory for commands and results
        #[arg(long)]
        orders: PathBuf,
    },
    /// Validate a node's configuration without starting the node
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Create the key, tokens and certificates of a Kubernetes installation, unless they exist (run by the chart)
    #[command(hide = true)]
    InitSecrets(Box<secrets::Arguments>),
    /// Replace the outdated pods of a Kubernetes installation that has no quorum (run by the chart)
    #[command(hide = true)]
    RepairRollout(Box<repair::Arguments>),
    /// Print a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Write a man page for every command into a directory
    ManPages {
        /// Directory for the pages, such as ~/.local/share/man/man1; created if it doesn't exist
        #[arg(value_name = "DIR", value_parser = peat_gateway_config::path_argument())]
        directory: PathBuf,
    },
}

#[derive(Subcommand, Debug)]
enum ConfigCommand {
    /// Validate everything that `serve` would read, without starting a node
    Check(Box<Flags>),
}

impl From<ServeError> for Failure {
    fn from(error: ServeError) -> Self {
        let exit = match &error {
            ServeError::Node(StartError::Removed { .. }) => Exit::Configuration,
            ServeError::Start { .. } | ServeError::Certificate(_) | ServeError::Node(_) => {
                Exit::Failed
            }
            ServeError::StatefulSet(_)
            | ServeError::KeyFile(_)
            | ServeError::KeyProvider(_)
            | ServeError::WrongKey(_) => Exit::Configuration,
            ServeError::Failed(_) => Exit::NodeFailed,
            ServeError::LeaderWorkStuck => Exit::LeaderWorkStuck,
        };
        Self::new(exit, chain(&error))
    }
}

/// Converts a node's error. If data was lost, this examines the directory to advise the operator, and blocks.
fn node_failure(error: ServeError, data_dir: &Path) -> Failure {
    let cause = match &error {
        ServeError::Node(start_error) => start_error.describe_with_advice(data_dir),
        _ => chain(&error),
    };
    let remedy = ownership_remedy(&cause, data_dir);
    Failure::new(Failure::from(error).exit(), Diagnosis { cause, remedy }.to_string())
}

/// Returns what to do if the operating system denied access to the data directory. RocksDB reports that only as text.
fn ownership_remedy(cause: &str, data_dir: &Path) -> Option<String> {
    let directory = data_dir.display().to_string();
    let is_denied = cause.contains("Permission denied") && cause.contains(&directory);
    let owner = format!("{}:{}", geteuid().as_raw(), getegid().as_raw());
    is_denied.then(|| {
        format!(
            "run `mkdir -p {directory} && chown -R {owner} {directory}` as root, or on Kubernetes use a volume that supports fsGroup \
             (docs/troubleshooting.md#the-data-directory-is-not-writable)"
        )
    })
}

/// Parses the command line, runs the command and returns its exit code.
pub fn main() -> ExitCode {
    let line = repair::without_fallback(std::env::args_os().collect());
    parse_and_run(tool::redirect_help(line), run)
}

/// Returns what `--version` prints after the program's name, such as `0.1.2+fips (AWS-LC FIPS 4.3.0)`.
fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| match mode::fips_module() {
        Some(module) => format!("{} ({module})", build_version()),
        None => build_version(),
    });
    &VERSION
}

fn run(cli: Cli) -> Result<(), Failure> {
    match cli.command {
        None => run_node(&Flags::default(), |_| std::future::ready(())),
        Some(Command::Serve(flags)) => run_node(&flags, |_| std::future::ready(())),
        Some(Command::Dev(arguments)) => Err(tool::exec("dev", &arguments)),
        Some(Command::Prepare(arguments)) => prepare::run(&arguments),
        Some(Command::MeshNode(arguments)) => {
            on_all_cores(peat_gateway_cli::mesh_node::run(*arguments))?
        }
        Some(Command::Client(mut command)) => {
            let _decrypted = backup_source::resolve(&mut command)?;
            peat_gateway_cli::run(*command)
        }
        Some(Command::Import(arguments)) => on_this_thread(peat_gateway_import::run(*arguments))?,
        Some(Command::Bench(arguments)) => Err(tool::exec("bench", &arguments)),
        Some(Command::BenchJournalNode { orders }) => {
            run_node(&Flags::default(), move |work| measure::drive_journal(work, orders.clone()))
        }
        Some(Command::Config(ConfigCommand::Check(flags))) => {
            let config = load(&flags)?;
            // Start logging, to show the warnings that startup would log.
            init_logging(&config)?;
            serve::check(&config).map_err(invalid_config)?;
            Ok(output::write("the configuration is valid\n")?)
        }
        Some(Command::InitSecrets(arguments)) => on_this_thread(secrets::run(*arguments))?,
        Some(Command::RepairRollout(arguments)) => on_this_thread(repair::run(*arguments))?,
        Some(Command::ManPages { directory }) => man_pages::write(Cli::command(), &directory),
        Some(Command::Completions { shell }) => Ok(output::write(&completion_script(shell))?),
    }
}

fn completion_script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "peat-gateway", &mut script);
    let script = String::from_utf8_lossy(&script).into_owned();
    match shell {
        // clap_complete 4.6 encodes the hyphen in the binary's name in two ways, so no subcommand's case would match.
        Shell::Bash => script.replace("peat__subcmd__gateway", "peat__gateway"),
        // With `*::`, zsh stops completing options after the first argument of a command that takes a list.
        Shell::Zsh => script.replace("'*::", "'*:"),
        _ => script,
    }
}

fn load(flags: &Flags) -> Result<Config, Failure> {
    Config::load(flags, &Process).map_err(invalid_config)
}

fn invalid_config(problems: Problems) -> Failure {
    Failure::new(Exit::Configuration, problems.to_string())
}

fn init_logging(config: &Config) -> Result<(), Failure> {
    telemetry::start(&config.log).map_err(|error| Failure::new(Exit::Failed, error.to_string()))
}

fn start_tracing(config: &Config) -> Result<Option<otlp::Export>, Failure> {
    let settings = otlp::Settings::read(&Process, config.cluster.node_name.as_deref());
    let started = settings.map_err(invalid_config)?.map(otlp::Export::start).transpose();
    started.map_err(|error| Failure::new(Exit::Failed, format!("could not start tracing: {error}")))
}

/// Runs a node. While it is the leader, it runs `more` alongside its own leader tasks.
fn run_node<W, F>(flags: &Flags, more: W) -> Result<(), Failure>
where
    W: Fn(LeaderWork) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let consensus = consensus_runtime()?;
    // SIGHUP would end a node that is still starting. The handler stays installed, and the reload task listens later.
    drop(consensus.block_on(async { signal(SignalKind::hangup()) })?);
    let config = load(flags)?;
    init_logging(&config)?;
    let traces = start_tracing(&config)?;
    let handle = consensus.handle().clone();
    let ended = on_threads(node_threads(), async move {
        let shutdown = serve::shutdown_on_signals()?;
        let data_dir = config.gateway.data_dir.clone();
        serve::run(config, handle, shutdown, more).await.map_err(|end| {
            let failure = node_failure(end, &data_dir);
            error!(reason = %failure.message(), code = failure.exit() as u8, "exiting");
            failure
        })
    });
    consensus.shutdown_timeout(TASK_SHUTDOWN_TIMEOUT);
    if let Some(traces) = traces {
        traces.stop();
    }
    ended?
}
