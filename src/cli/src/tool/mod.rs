//! Launches the `dev` and `bench` programs, and exports the code that they share with the CLI.
//!
//! ```text
//!   peat-gateway dev ARGS ── exec ──► peat-gateway-dev ARGS ── starts ──► peat-gateway serve × N
//! ```
//!
//! A tool replaces the gateway's process, so signals, the terminal and the exit code need no forwarding. The
//! packages include the tools, but the container image doesn't.

mod sink_servers;

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, io};

use clap::Args;
use peat_gateway_host::parent::DIE_WITH_PARENT;

pub use super::output::{cell, write};
pub use super::runtime::{on_all_cores, on_this_thread};
use super::{Exit, Failure};
pub use peat_gateway_host::private_file::replace as replace_private_file;
pub use sink_servers::SinkServers;

/// The variable that passes the path of the invoking gateway binary to a tool.
const GATEWAY: &str = "PEAT_TOOL_GATEWAY";

// The tool parses its own arguments, including `--help` and `--version`.
/// Arguments of `dev` and `bench`.
#[derive(Args, Debug)]
#[command(disable_help_flag = true, disable_version_flag = true)]
pub struct Arguments {
    /// Options for the tool; see `--help`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<OsString>,
}

/// Turns `help TOOL` into `TOOL --help`, because only a tool knows its options.
pub fn redirect_help(line: Vec<OsString>) -> Vec<OsString> {
    match line.as_slice() {
        [program, help, tool] if help == "help" && (tool == "dev" || tool == "bench") => {
            vec![program.clone(), tool.clone(), "--help".into()]
        }
        _ => line,
    }
}

/// Replaces this process with a tool, found next to this binary or else on `PATH`. Returns only on failure.
pub fn exec(tool: &str, arguments: &Arguments) -> Failure {
    let name = format!("peat-gateway-{tool}");
    let failed =
        |reason: String| Failure::new(Exit::Failed, format!("could not run `{tool}`: {reason}"));
    let gateway = match env::current_exe() {
        Ok(gateway) => gateway,
        Err(error) => return failed(format!("the path of this binary is unknown: {error}")),
    };
    let sibling = gateway.with_file_name(&name);
    let mut command = if sibling.is_file() { Command::new(sibling) } else { Command::new(&name) };
    let error = command.args(&arguments.options).env(GATEWAY, &gateway).exec();
    let problem = match error.kind() {
        io::ErrorKind::NotFound => {
            format!("{name} was not found next to {} or on PATH", gateway.display())
        }
        _ => format!("{} can't be started: {error}", command.get_program().display()),
    };
    failed(format!(
        "{problem}; build it with `cargo build` or `./task dev --full` in a source checkout"
    ))
}

/// Returns the command with which a tool starts the gateway, as a child that the kernel kills when the tool exits.
///
/// Uses the binary that started the tool, or else the one next to the tool. Settings in the user's shell are
/// meant for the user's own nodes, so the child gets only the `PEAT_` variables that `inherits` accepts.
///
/// # Errors
/// The path of the running program is unknown.
pub fn gateway_command(inherits: impl Fn(&str) -> bool) -> io::Result<Command> {
    let mut command = match env::var_os(GATEWAY) {
        Some(gateway) => Command::new(gateway),
        None => Command::new(env::current_exe()?.with_file_name("peat-gateway")),
    };
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("PEAT_") && !inherits(&text) {
            command.env_remove(&name);
        }
    }
    command.env(DIE_WITH_PARENT, std::process::id().to_string());
    Ok(command)
}
