//! `peat-gateway dev`: three nodes, a fleet of devices and a sink in one terminal.
//!
//! ```text
//!   dev (this process) ── starts, watches, stops ─► serve × N    on 127.0.0.1, peers with mTLS
//!        ├── forwards --port to a node that is ready
//!        ├── runs the fleet's devices, which sync with the leader over QUIC
//!        ├── HTTP, like any client: organization, formation, sink, leader, progress
//!        └── DIR/sink: what was delivered
//! ```
//!
//! Nodes are separate processes, as in production, and are unaware of `dev`. However this process exits, its
//! children exit with it ([`process`]).

mod balancer;
mod demo;
mod directory;
mod fleet;
mod input;
mod names;
mod plan;
mod ports;
mod process;
mod screen;
mod secrets;
mod setup;
mod sink_tail;
mod status;
mod step;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use peat_gateway_cli::tool::{SinkServers, on_all_cores};
use peat_gateway_cli::{Exit, Failure, chain, parse_and_run};
use peat_gateway_config::path_argument;
use peat_gateway_mesh::node::workload::WRITES_PER_SECOND_MAX;
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval};

use demo::Demo;
use directory::Directory;
use input::{Input, Request};
use plan::Plan;
use ports::HttpPorts;
use screen::Screen;

/// How often the status is fetched and displayed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    parse_and_run(std::env::args_os(), |arguments| {
        // The fleet runs on the worker threads, so it keeps writing while this one is blocked on stdout.
        on_all_cores(run(arguments))?.map_err(|error| Failure::new(error.exit(), chain(&error)))
    })
}

/// Run three nodes, a fleet of moving devices, and a file sink, in this terminal
#[derive(Parser, Clone, Debug)]
#[command(bin_name = "peat-gateway dev", version)]
struct Arguments {
    /// Number of gateway nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=i64::from(plan::NODES_MAX)))]
    nodes: u16,
    /// Data directory; a later run resumes from the state in it
    #[arg(long, value_name = "DIR", default_value = "./peat-dev", value_parser = path_argument())]
    data: PathBuf,
    /// HTTP port that leads to the first node, or to another one while it is down; the other nodes use consecutive ports
    #[arg(long, default_value_t = 8080)]
    port: u16,
    /// Number of changes that the devices write per second, in total
    #[arg(long, value_name = "CHANGES_PER_S", default_value_t = 20, value_parser = clap::value_parser!(u32).range(..=i64::from(WRITES_PER_SECOND_MAX)))]
    rate: u32,
    /// Delete everything in the data directory before starting
    #[arg(long)]
    fresh: bool,
    /// Do not start the devices
    #[arg(long)]
    no_mesh: bool,
    /// Print plain lines instead of the full-screen UI; the default if stdout is not a terminal
    #[arg(long)]
    plain: bool,
    #[command(flatten)]
    servers: SinkServers,
}

/// A fatal error in `dev`. Every message explains what to do or includes the node's output.
#[derive(Debug, Error)]
enum DevError {
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// Another process is using the directory.
    #[error("{} is in use by another `peat-gateway dev`; stop it, or choose another --data", path.display())]
    InUse {
        /// The directory that the other process has locked.
        path: PathBuf,
    },
    /// The directory contains unrelated files.
    #[error("{} is not empty and was not created by `peat-gateway dev`; choose another --data", path.display())]
    NotOurs {
        /// The directory that lacks the `dev` marker file.
        path: PathBuf,
    },
    /// The directory was created with a different number of nodes.
    #[error("{} contains a cluster of {existing} nodes, not {requested}: pass --nodes {existing}, or --fresh to start over", path.display())]
    OtherNodes {
        /// The directory of the earlier run.
        path: PathBuf,
        /// The number of nodes whose data the directory holds.
        existing: usize,
        /// The number of nodes requested with `--nodes`.
        requested: u16,
    },
    /// A port is unavailable.
    #[error(
        "could not bind port {port} on 127.0.0.1; free it, or choose other ports with --port (HTTP) or --fresh (peers)"
    )]
    Port {
        /// The port that could not be bound.
        port: u16,
        /// The bind error.
        #[source]
        source: io::Error,
    },
    /// A file system operation failed.
    #[error("could not {action} {}", path.display())]
    Directory {
        /// The file or directory that the operation failed on.
        path: PathBuf,
        /// The operation that failed, worded to fit into the error's message.
        action: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// Certificates or secrets could not be generated.
    #[error("could not generate certificates and secrets: {0}")]
    Certificates(String),
    /// A child or the fleet can't be started.
    #[error("could not start {name}")]
    Spawn {
        /// What didn't start.
        name: String,
        /// The spawn error.
        #[source]
        source: io::Error,
    },
    /// A child exited before setup finished.
    #[error("{name} {how}; last lines of {}:\n{tail}", log.display())]
    Died {
        /// The name of the child that exited.
        name: String,
        /// A description of the exit code or signal.
        how: String,
        /// The file with the child's full output.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
    /// Setup timed out.
    #[error("timed out waiting for {waiting_for} after {} s; see the logs in {}", after.as_secs(), path.display())]
    TooSlow {
        /// A description of the condition that setup was waiting for.
        waiting_for: String,
        /// How long the setup waited.
        after: Duration,
        /// The directory that contains the nodes' logs.
        path: PathBuf,
    },
    /// The gateway rejected a setup step.
    #[error("could not {step}")]
    Step {
        /// What was attempted, such as `create the formation`.
        step: &'static str,
        /// The failure of the API call.
        #[source]
        source: peat_gateway_client::Error,
    },
    /// The terminal can't be used.
    #[error("could not use the terminal")]
    Terminal(#[from] io::Error),
    /// A signal arrived before setup finished.
    #[error("interrupted during setup")]
    Interrupted,
}

impl DevError {
    /// Returns the exit code.
    fn exit(&self) -> Exit {
        match self {
            DevError::Usage(_) => Exit::Usage,
            DevError::Died { .. } => Exit::NodeFailed,
            DevError::Interrupted => Exit::Interrupted,
            _ => Exit::Failed,
        }
    }
}

/// Runs the demo until the user quits. Must be polled on the main thread (see [`process::Child::start`]).
///
/// # Errors
/// See [`DevError`]. All children have exited when this returns.
async fn run(arguments: Arguments) -> Result<(), DevError> {
    // Check the ports first, so that --fresh deletes nothing if one is in use.
    let http_ports = HttpPorts::bind(arguments.port, arguments.nodes)?;
    let directory = Directory::open(&arguments.data, arguments.fresh)?;
    let plan = Plan::load_or_create(directory.path(), arguments.nodes)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut demo = Demo::new(&directory, &plan, http_ports, &arguments)?;
    let set_up = tokio::select! {
        done = Box::pin(setup::run(&mut demo)) => done,
        _ = terminate.recv() => Err(DevError::Interrupted),
        _ = interrupt.recv() => Err(DevError::Interrupted),
    };
    let ended = match set_up {
        Err(error) => Err(error),
        Ok(()) => {
            let plain = arguments.plain || !io::stdout().is_terminal();
            let mut signalled = Box::pin(async {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
            });
            event_loop(&mut demo, plain, &mut signalled).await
        }
    };
    demo.log("stopping");
    demo.stop().await;
    match ended {
        Ok(()) => demo.log("stopped"),
        Err(_) => demo.log("stopped after a failure"),
    }
    ended
}

/// Displays the status and handles user input until the user quits or a signal arrives.
async fn event_loop(
    demo: &mut Demo,
    plain: bool,
    signalled: &mut (impl Future<Output = ()> + Unpin),
) -> Result<(), DevError> {
    let mut screen = if plain {
        demo.log(&demo.usage_hint());
        demo.log(&format!("ready {}", demo.consecutive_urls().join(" ")));
        None
    } else {
        Some(Screen::open()?)
    };
    let mut input = if plain { Input::lines() } else { Input::keys() };
    let mut refresh = interval(REFRESH_INTERVAL);
    refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = refresh.tick() => demo.refresh().await,
            request = input.next() => match request {
                Request::Kill => demo.kill_leader(),
                Request::Restart => demo.restart_dead(),
                Request::ToggleLink(device) => demo.toggle_link(device.as_deref()),
                Request::Select(rows) => demo.fleet.iter_mut().for_each(|fleet| fleet.select(rows)),
                Request::Redraw => {}
                Request::Quit => break,
            },
            () = &mut *signalled => break,
        }
        match &mut screen {
            Some(screen) => screen.draw(demo)?,
            None => demo.print_status()?,
        }
    }
    // Restores the terminal before anything is printed.
    drop(screen);
    demo.leave_screen();
    Ok(())
}
