//! The client commands of the `peat-gateway` binary.
//!
//! ```text
//!   Command ──► org, formation, sink, … ──► peat_gateway_client ──► HTTP, to any node
//! ```
//!
//! This crate doesn't depend on the server. Results go to stdout and everything else to stderr, and [`Exit`] lists the
//! exit codes.

mod access;
mod amount;
mod audit;
mod certificate;
mod clock;
mod cluster;
mod completeness;
mod confirm;
mod connection;
mod connection_text;
mod console;
mod contexts;
mod declarative;
mod decoding;
mod device;
mod device_labels;
mod device_time;
mod document;
mod document_erasure;
mod document_query;
mod dry_run;
mod durations;
mod enrollment;
pub mod examples;
mod fields;
mod formation;
mod formation_credentials;
mod formation_deletion;
mod formation_settings;
mod genesis_file;
mod grant;
mod hexadecimal;
mod history;
mod idp;
mod idp_crl;
mod import;
mod ingress;
mod input;
pub mod installed;
mod job;
mod journal;
mod kept_credentials;
mod keys;
mod leading;
mod links;
mod login;
pub mod mesh_node;
mod name_order;
mod names;
mod newest;
mod node_names;
mod notifier;
mod org;
mod org_move;
pub mod output;
mod overview;
mod peat_node;
pub mod pki;
mod policy;
pub mod prepare;
pub mod progress;
mod promotion;
mod ready;
mod recover;
mod release;
mod rotation;
mod rule;
pub mod runtime;
mod saved_contexts;
mod security;
mod sink;
mod snapshot;
mod stored_sessions;
mod support_bundle;
mod token;
pub mod tool;
mod upgrade;
mod verify;
mod vitals;
mod wait;
mod words;

use std::ffi::OsString;
use std::process::ExitCode;

use crate::console::exit_of;
use clap::{Parser, Subcommand};
use peat_gateway_crypto::tls;
use peat_gateway_host::parent;

pub use crate::console::credential_files::{self, read_ca_bundle};
pub use crate::console::{Failure, required_org};
pub use connection::{Connection, Context};
pub use output::Format;
pub use peat_gateway_host::causes::chain;
pub use peat_gateway_host::exit::Exit;
use runtime::on_this_thread;

/// A command that calls the gateway's API, or that works offline on the gateway's files.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Save and select named contexts: a cluster's URLs, CA, token and default organization
    Context(contexts::Arguments),
    /// Sign in through an identity provider; later commands use the session
    Login(login::Arguments),
    /// Revoke the session that `login` stored
    Logout(login::LogoutArguments),
    /// Manage the identity providers of the platform or an organization
    Idp(Box<idp::Arguments>),
    /// Manage organizations and their quotas
    Org(org::Arguments),
    /// Manage formations, each of which is one mesh
    Formation(formation::Arguments),
    /// Manage the certificates that admit devices to a formation's mesh
    Certificate(certificate::Arguments),
    /// Manage the tokens that devices use to enroll
    Token(token::Arguments),
    /// Manage admission rules, which determine which identity provider credentials admit a device and what they grant
    Rule(rule::Arguments),
    /// Review pending enrollment requests, or enroll as a device
    Enrollment(enrollment::Arguments),
    /// Manage the sinks that changes are delivered to
    Sink(sink::Arguments),
    /// Read, query and export documents, now or in the past
    Document(document::Arguments),
    /// Read the journal of changes
    Journal(journal::Arguments),
    /// Search for organizations, formations, sinks, devices, tokens, documents and nodes
    Search(overview::SearchArguments),
    /// Stream changes as they happen, one JSON object per line
    Watch(overview::WatchArguments),
    /// Manage the roles of users and groups
    Role(access::Arguments<access::role::Verb>),
    /// Manage API tokens for programs
    ApiToken(access::Arguments<access::api_token::Verb>),
    /// Inspect and revoke sign-in sessions
    Session(access::Arguments<access::session::Verb>),
    /// Revoke a user's sessions, API tokens and approvals, and list their enrollment tokens
    Offboard(access::lifecycle::Offboard),
    /// Let an identity provider provision users and groups with SCIM
    Scim(access::Arguments<access::lifecycle::ScimVerb>),
    /// Manage two-person approval of dangerous actions
    Approval(access::Arguments<access::approval::Verb>),
    /// Print organizations and their resources as YAML, with references in place of secrets
    Export(declarative::ExportArguments),
    /// Show how the cluster differs from YAML files; exits with status 8 if it does
    Diff(declarative::DiffArguments),
    /// Change the cluster to match YAML files
    Apply(declarative::ApplyArguments),
    /// Search, export, verify and forward the audit log
    Audit(audit::Arguments),
    /// Manage long-running jobs: redrives, rewraps, verifications and backups
    Job(job::Arguments),
    /// Inspect commands that arrive over NATS, and replay those that failed
    Ingress(ingress::Arguments),
    /// Manage the gateway cluster and its nodes
    Cluster(cluster::Arguments),
    /// Check whether a node is ready; exits with status 1 if not, as container health checks expect
    Ready(Connection),
    /// Inspect and rotate the keys that encrypt secrets
    Keys(keys::Arguments),
    /// Rewrap all secrets with the configured key; the name of `keys rotate` in earlier versions
    #[command(hide = true)]
    MigrateKeys(keys::MigrateArguments),
    /// Save, inspect and restore snapshots of the full state
    Snapshot(snapshot::Arguments),
    /// Collect status, redacted configuration, metrics and recent problems from all nodes into one file
    SupportBundle(support_bundle::Arguments),
    /// See which devices are in contact, and set how often they are expected
    Device(device::Arguments),
    /// List what needs attention in the cluster, its nodes and its organizations
    Problems(notifier::ProblemsArguments),
    /// Manage the webhooks that are told about problems and their resolution
    Notifier(notifier::Arguments),
}

impl Command {
    /// Returns the snapshot that the command reads, if any. A backup in a bucket is encrypted with the server's keys, so
    /// the binary replaces its URL with a decrypted file.
    ///
    /// # Errors
    /// A path is neither given nor configured.
    pub fn snapshot_source(&mut self) -> Result<Option<installed::SnapshotSource<'_>>, Failure> {
        match self {
            Self::Snapshot(arguments) => arguments.source(),
            Self::Cluster(arguments) => arguments.snapshot_source(),
            _ => Ok(None),
        }
    }
}

/// Returns the formation that a subcommand requires.
fn required_formation(formation: Option<&str>) -> Result<&str, Failure> {
    let missing = || Failure::new(Exit::Usage, "specify a formation: --formation FORMATION");
    formation.ok_or_else(missing)
}

/// Prepares the process, parses `line`, and calls `run`. Prints a failure, and returns the exit code.
pub fn parse_and_run<A: Parser>(
    line: impl IntoIterator<Item = OsString>,
    run: impl FnOnce(A) -> Result<(), Failure>,
) -> ExitCode {
    if let Err(error) = parent::die_with_parent() {
        return Failure::new(Exit::Failed, error.to_string()).report();
    }
    // HTTP clients, peers and sinks share one crypto provider. None can have been installed before this point.
    tls::install_provider();
    let arguments = match A::try_parse_from(line) {
        Ok(arguments) => arguments,
        Err(error) => {
            drop(error.print());
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(Exit::Usage as u8));
        }
    };
    match run(arguments) {
        Ok(()) => Exit::Done.into(),
        Err(failure) => failure.report(),
    }
}

/// Runs a client command.
///
/// # Errors
/// The command failed.
pub fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Device(arguments) => on_this_thread(device::run(arguments))?,
        Command::Problems(arguments) => on_this_thread(notifier::problems(arguments))?,
        Command::Notifier(arguments) => on_this_thread(notifier::run(arguments))?,
        Command::Context(arguments) => contexts::run(arguments),
        Command::SupportBundle(arguments) => on_this_thread(support_bundle::run(arguments))?,
        Command::Login(arguments) => on_this_thread(login::run(arguments))?,
        Command::Logout(arguments) => on_this_thread(login::logout(arguments))?,
        Command::Idp(arguments) => on_this_thread(idp::run(*arguments))?,
        Command::Org(arguments) => on_this_thread(org::run(arguments))?,
        Command::Formation(arguments) => on_this_thread(formation::run(arguments))?,
        Command::Certificate(arguments) => on_this_thread(certificate::run(arguments))?,
        Command::Token(arguments) => on_this_thread(token::run(arguments))?,
        Command::Rule(arguments) => on_this_thread(rule::run(arguments))?,
        Command::Enrollment(arguments) => on_this_thread(enrollment::run(arguments))?,
        Command::Sink(arguments) => on_this_thread(sink::run(arguments))?,
        Command::Document(arguments) => on_this_thread(document::run(arguments))?,
        Command::Journal(arguments) => on_this_thread(journal::run(arguments))?,
        Command::Search(arguments) => on_this_thread(overview::search(arguments))?,
        Command::Watch(arguments) => on_this_thread(overview::watch(arguments))?,
        Command::Role(arguments) => on_this_thread(access::role::run(arguments))?,
        Command::ApiToken(arguments) => on_this_thread(access::api_token::run(arguments))?,
        Command::Session(arguments) => on_this_thread(access::session::run(arguments))?,
        Command::Offboard(arguments) => on_this_thread(access::lifecycle::offboard(arguments))?,
        Command::Scim(arguments) => on_this_thread(access::lifecycle::scim(arguments))?,
        Command::Approval(arguments) => on_this_thread(access::approval::run(arguments))?,
        Command::Export(arguments) => on_this_thread(declarative::export(arguments))?,
        Command::Diff(arguments) => on_this_thread(declarative::diff(arguments))?,
        Command::Apply(arguments) => on_this_thread(declarative::apply(arguments))?,
        Command::Ingress(arguments) => on_this_thread(ingress::run(arguments))?,
        Command::Job(arguments) => on_this_thread(job::run(arguments))?,
        Command::Audit(arguments) => on_this_thread(audit::run(arguments))?,
        Command::Cluster(arguments) => on_this_thread(cluster::run(arguments))?,
        Command::Ready(connection) => on_this_thread(ready::run(connection))?,
        Command::Keys(arguments) => on_this_thread(keys::run(arguments))?,
        Command::MigrateKeys(arguments) => on_this_thread(keys::migrate(arguments))?,
        Command::Snapshot(arguments) => snapshot::run(arguments),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        command: Command,
    }

    /// Parses a command line, without the program's name.
    pub(crate) fn parse(line: &str) -> Command {
        let words = ["peat-gateway"].into_iter().chain(line.split(' '));
        Line::try_parse_from(words).expect("the command line is valid").command
    }

    #[test]
    fn command_definitions_are_consistent() {
        Line::command().debug_assert();
    }
}
