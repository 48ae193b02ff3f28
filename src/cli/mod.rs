//! The commands of the binary.
//!
//! ```text
//!   main ──► Cli (arguments) ─┬─► serve, mesh-node          run until a signal
//!                             ├─► dev, bench                become programs of their own
//!                             ├─► org, formation, sink, …   one request each, over HTTP, to any node
//!                             └─► config check, completions
//! ```
//!
//! Results go to stdout, everything else to stderr. How a command ended is its exit code ([`Exit`]).

mod access;
mod amount;
mod audit;
mod certificate;
mod client;
mod cluster;
mod completeness;
mod confirm;
mod connection;
mod document;
mod enrollment;
mod formation;
mod grant;
mod idp;
mod job;
mod journal;
mod keys;
mod login;
mod mesh_node;
mod newest;
mod org;
pub(crate) mod output;
mod overview;
mod peat_node;
mod progress;
mod proof_files;
mod ready;
mod recover;
mod rule;
mod runtime;
mod sink;
mod snapshot;
#[cfg(test)]
mod tests;
mod token;
pub mod tool;
mod upgrade;
mod vitals;

use std::ffi::OsString;
use std::future::Future;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use peat_gateway_cluster::StartError;
use peat_gateway_cluster::backup::SnapshotError;
use tracing::error;

pub use crate::causes::chain;
pub use crate::exit::Exit;
pub use client::{Answer, Call, CallError, Client, STREAM_STALL_TIMEOUT, Streamed};
pub use connection::{Connection, Session};
pub use output::Format;

use crate::config::{Config, Flags, Problems, Process};
use crate::leader::LeaderWork;
use crate::serve::{self, ServeError};
use crate::{measure, parent, telemetry};
use runtime::{
    TASKS_END_LIMIT, consensus_runtime, node_threads, on_all_cores, on_this_thread, on_threads,
};

/// The office of peer-to-peer Peat meshes. Without a command: `serve` with what the environment says.
#[derive(Parser, Debug)]
#[command(name = "peat-gateway", version, propagate_version = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Run a gateway node; with nothing set, a cluster of one on ./data
    Serve(Box<Flags>),
    /// Run three nodes, a mesh node that writes documents, and a file sink, in this terminal (source builds only)
    Dev(tool::Arguments),
    /// Run a mesh node that writes documents into a formation
    MeshNode(mesh_node::Arguments),
    /// Sign in through an identity provider; later commands use the session
    Login(login::Arguments),
    /// End the session that `login` stored
    Logout(login::LogoutArguments),
    /// Identity providers of the platform or of an organisation
    Idp(Box<idp::Arguments>),
    /// Manage organisations and their quotas
    Org(org::Arguments),
    /// Formations: one mesh each
    Formation(formation::Arguments),
    /// Certificates: which keys may be nodes of a formation's mesh
    Certificate(certificate::Arguments),
    /// Enrolment tokens: secrets with which devices enrol
    Token(token::Arguments),
    /// Admission rules: which proofs of an identity provider admit a device, and as what
    Rule(rule::Arguments),
    /// Enrolment: devices that wait for an operator, and a device's own request
    Enrollment(enrollment::Arguments),
    /// Sinks: where changes are delivered
    Sink(sink::Arguments),
    /// Documents of a formation
    Document(document::Arguments),
    /// The journal of changes
    Journal(journal::Arguments),
    /// Find organisations, formations, sinks, devices, tokens, documents and nodes
    Search(overview::SearchArguments),
    /// Print what changes as it happens, one JSON object a line
    Watch(overview::WatchArguments),
    /// Roles: what people and groups may do
    Role(access::Arguments<access::role::Verb>),
    /// API tokens: credentials of programs
    ApiToken(access::Arguments<access::api_token::Verb>),
    /// Sessions: who is signed in
    Session(access::Arguments<access::session::Verb>),
    /// Approvals: two people for what is dangerous
    Approval(access::Arguments<access::approval::Verb>),
    /// The audit log
    Audit(audit::Arguments),
    /// Redrives, re-wraps, verifications and backups, with their progress
    Job(job::Arguments),
    /// The gateway's own nodes
    Cluster(cluster::Arguments),
    /// Ask whether a node can serve; ends with 1 where it can't, as health checks of containers expect
    Ready(Connection),
    /// The keys that seal secrets: which ones nodes have, and moving to another one
    Keys(keys::Arguments),
    /// Move all sealed secrets to the key that the configuration says: `keys rotate` under the name of earlier versions
    MigrateKeys(keys::MigrateArguments),
    /// Backups: save the whole state, look into a snapshot, make a new cluster of it
    Snapshot(snapshot::Arguments),
    /// Measure this gateway, beside etcd where it is installed (source builds only)
    Bench(tool::Arguments),
    /// A node that `bench` makes append to the journal
    #[command(hide = true)]
    BenchJournalNode {
        /// Directory of orders and results
        #[arg(long)]
        orders: PathBuf,
    },
    /// Check a node's configuration without starting the node
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Print a completion script
    Completions {
        /// The shell that the script is for
        shell: Shell,
    },
}

#[derive(Subcommand, Debug)]
enum ConfigCommand {
    /// Check everything that `serve` would read, and start nothing
    Check(Box<Flags>),
}

/// Why a command failed: what to print, and how to end.
#[derive(Debug)]
pub struct Failure {
    exit: Exit,
    message: String,
}

impl Failure {
    /// Any failure with a code.
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, message: message.into() }
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self::new(error.exit(), error.to_string())
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(Exit::Failed, error.to_string())
    }
}

impl From<SnapshotError> for Failure {
    fn from(error: SnapshotError) -> Self {
        let exit = match &error {
            SnapshotError::Refused(_) => Exit::Refused,
            SnapshotError::Failed(_) => Exit::Failed,
        };
        Self::new(exit, error.to_string())
    }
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

/// The organisation that a verb needs; a global option can't be demanded by the parser.
fn required_org(org: Option<&str>) -> Result<&str, Failure> {
    org.ok_or_else(|| Failure::new(Exit::Usage, "say which organisation: --org ORG"))
}

/// The formation that a verb needs.
fn required_formation(formation: Option<&str>) -> Result<&str, Failure> {
    let missing = || Failure::new(Exit::Usage, "say which formation: --formation APP");
    formation.ok_or_else(missing)
}

/// The segments of a path within a formation.
fn of_formation<'p>(org: &'p str, app: &'p str, rest: &[&'p str]) -> Vec<&'p str> {
    [&["orgs", org, "formations", app], rest].concat()
}

/// Parses the command line, runs the command and returns its exit code.
pub fn main() -> ExitCode {
    parse_and_run(tool::redirect_help(std::env::args_os().collect()), run)
}

/// Prepares the process, parses `line`, and calls `run`. Prints a failure, and returns the exit code.
pub fn parse_and_run<A: Parser>(
    line: impl IntoIterator<Item = OsString>,
    run: impl FnOnce(A) -> Result<(), Failure>,
) -> ExitCode {
    if let Err(error) = parent::die_with_parent() {
        return report(&Failure::new(Exit::Failed, error.to_string()));
    }
    // One provider for HTTP clients, peers and sinks; a second installation can't happen here.
    drop(rustls::crypto::ring::default_provider().install_default());
    let arguments = match A::try_parse_from(line) {
        Ok(arguments) => arguments,
        Err(error) => {
            drop(error.print());
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(Exit::Usage as u8));
        }
    };
    match run(arguments) {
        Ok(()) => Exit::Done.into(),
        Err(failure) => report(&failure),
    }
}

fn report(failure: &Failure) -> ExitCode {
    // A failure to write to stderr can't be reported anywhere.
    drop(writeln!(std::io::stderr(), "peat-gateway: {}", failure.message));
    failure.exit.into()
}

fn run(cli: Cli) -> Result<(), Failure> {
    match cli.command {
        None => run_node(&Flags::default(), |_| std::future::ready(())),
        Some(Command::Serve(flags)) => run_node(&flags, |_| std::future::ready(())),
        Some(Command::Dev(arguments)) => Err(tool::exec("dev", &arguments)),
        Some(Command::MeshNode(arguments)) => on_all_cores(mesh_node::run(arguments))?,
        Some(Command::Login(arguments)) => on_this_thread(login::run(arguments))?,
        Some(Command::Logout(arguments)) => on_this_thread(login::logout(arguments))?,
        Some(Command::Idp(arguments)) => on_this_thread(idp::run(*arguments))?,
        Some(Command::Org(arguments)) => on_this_thread(org::run(arguments))?,
        Some(Command::Formation(arguments)) => on_this_thread(formation::run(arguments))?,
        Some(Command::Certificate(arguments)) => on_this_thread(certificate::run(arguments))?,
        Some(Command::Token(arguments)) => on_this_thread(token::run(arguments))?,
        Some(Command::Rule(arguments)) => on_this_thread(rule::run(arguments))?,
        Some(Command::Enrollment(arguments)) => on_this_thread(enrollment::run(arguments))?,
        Some(Command::Sink(arguments)) => on_this_thread(sink::run(arguments))?,
        Some(Command::Document(arguments)) => on_this_thread(document::run(arguments))?,
        Some(Command::Journal(arguments)) => on_this_thread(journal::run(arguments))?,
        Some(Command::Search(arguments)) => on_this_thread(overview::search(arguments))?,
        Some(Command::Watch(arguments)) => on_this_thread(overview::watch(arguments))?,
        Some(Command::Role(arguments)) => on_this_thread(access::role::run(arguments))?,
        Some(Command::ApiToken(arguments)) => on_this_thread(access::api_token::run(arguments))?,
        Some(Command::Session(arguments)) => on_this_thread(access::session::run(arguments))?,
        Some(Command::Approval(arguments)) => on_this_thread(access::approval::run(arguments))?,
        Some(Command::Job(arguments)) => on_this_thread(job::run(arguments))?,
        Some(Command::Audit(arguments)) => on_this_thread(audit::run(arguments))?,
        Some(Command::Cluster(arguments)) => on_this_thread(cluster::run(arguments))?,
        Some(Command::Ready(connection)) => on_this_thread(ready::run(connection))?,
        Some(Command::Keys(arguments)) => on_this_thread(keys::run(arguments))?,
        Some(Command::MigrateKeys(arguments)) => on_this_thread(keys::migrate(arguments))?,
        Some(Command::Snapshot(arguments)) => on_this_thread(snapshot::run(arguments))?,
        Some(Command::Bench(arguments)) => Err(tool::exec("bench", &arguments)),
        Some(Command::BenchJournalNode { orders }) => {
            run_node(&Flags::default(), move |work| measure::drive_journal(work, orders.clone()))
        }
        Some(Command::Config(ConfigCommand::Check(flags))) => {
            let config = load(&flags)?;
            // The log shows the warnings that a start would give.
            start_log(&config)?;
            serve::check(&config).map_err(refused)?;
            Ok(output::write("the configuration is valid\n")?)
        }
        Some(Command::Completions { shell }) => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "peat-gateway", &mut script);
            Ok(output::write(&String::from_utf8_lossy(&script))?)
        }
    }
}

fn load(flags: &Flags) -> Result<Config, Failure> {
    Config::load(flags, &Process).map_err(refused)
}

fn refused(problems: Problems) -> Failure {
    Failure::new(Exit::Configuration, problems.to_string())
}

fn start_log(config: &Config) -> Result<(), Failure> {
    telemetry::start(&config.log).map_err(|error| Failure::new(Exit::Failed, error.to_string()))
}

/// Runs a node; a leading one does `more` beside its own work.
fn run_node<W, F>(flags: &Flags, more: W) -> Result<(), Failure>
where
    W: Fn(LeaderWork) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let config = load(flags)?;
    start_log(&config)?;
    let consensus = consensus_runtime()?;
    let handle = consensus.handle().clone();
    let ended = on_threads(node_threads(), async move {
        let shutdown = serve::shutdown_on_signals()?;
        serve::run(config, handle, shutdown, more).await.map_err(|end| {
            let failure = Failure::from(end);
            error!(reason = %failure.message, code = failure.exit as u8, "the process ends");
            failure
        })
    });
    consensus.shutdown_timeout(TASKS_END_LIMIT);
    ended?
}
