//! `prepare`: writes what the nodes of a cluster need, for the packaged service (ADR 0075).
//!
//! ```text
//!   hosts, options ──────────┐    secrets          ┌─► the directory, with one rename
//!   --from DIR ──────────────┼──► certificates  ───┤
//!   backups + recovery file ─┘    configuration    └─► the operator's context
//! ```
//!
//! Everything is generated and validated in memory first. Every change to a cluster is the same operation: the next
//! directory is derived from the previous one. `recovered` finds that among the backups, `restore` installs it on a new
//! server, and `replacement` derives three in a row. Only those two contact a node.

mod arguments;
mod certificates;
mod context;
mod directory;
mod host;
mod node;
mod publish;
pub(crate) mod recovered;
mod replacement;
mod report;
pub(crate) mod restore;
mod secrets;

use std::path::{Path, PathBuf};

use peat_gateway_host::saved_text::trim;
use time::OffsetDateTime;
use toml::Table;

use crate::installed::{AWS_CREDENTIALS, use_aws_credentials};
use crate::{Exit, Failure, output};
pub use arguments::Arguments;
use directory::Directory;
use host::Host;
use publish::Target;
use recovered::Recovered;
use report::Report;

/// A directory that isn't written yet.
struct Derived {
    directory: Directory,
    /// The first node's configuration.
    config: Table,
    /// When the first certificate expires.
    expires: OffsetDateTime,
}

/// Runs the command.
///
/// # Errors
/// An argument or a file is unusable, the directory or the context already exists, or writing fails. No directory was
/// written or changed.
pub fn run(arguments: &Arguments) -> Result<(), Failure> {
    let from = arguments.from.as_deref();
    let target = match (arguments.dir.as_deref(), from) {
        (Some(path), _) => Target::unused(path)?,
        (None, Some(path)) => Target::in_place(path)?,
        (None, None) => unreachable!("clap requires --dir or --from"),
    };
    let previous = match from.zip(arguments.recovery_file.as_deref()) {
        Some((backups, recovery_file)) => {
            use_aws_credentials(arguments.aws_credentials.as_deref())?;
            Some(Recovered::open(backups, recovery_file)?.directory)
        }
        None => from.map(Directory::read).transpose()?,
    };
    if arguments.replace_secrets {
        return replacement::advance(arguments, &target, previous.expect("clap requires --from"));
    }
    let previous = previous.as_ref();
    let Derived { directory, config, expires } = derive(arguments, target.path(), previous)?;
    save(&directory, previous, &target)?;
    let is_recovered = arguments.recovery_file.is_some();
    let report = Report { new: &directory, previous, config: &config, expires, is_recovered };
    output::write(&report.instructions())?;
    for warning in report.warnings() {
        eprintln!("warning: {warning}");
    }
    Ok(())
}

/// Returns the directory that the arguments make of the previous one.
fn derive(
    arguments: &Arguments,
    path: &Path,
    previous: Option<&Directory>,
) -> Result<Derived, Failure> {
    let manifest = arguments::manifest(arguments, path, previous)?;
    let mut new = Directory { path: PathBuf::from(path), manifest, ..Directory::default() };
    new.nodes.extend(new.manifest.nodes.iter().map(|host| (host.clone(), Default::default())));

    secrets::add(&arguments.secrets, previous, &mut new)?;
    if let Some(file) = &arguments.aws_credentials {
        new.give_to_nodes(AWS_CREDENTIALS, &secrets::read_aws_credentials(file)?);
    }
    let is_adopted = arguments.secrets.is_adopting();
    let expires = certificates::add(&arguments.certificates, previous, is_adopted, &mut new)?;
    secrets::add_recovery_file(previous, &mut new)?;
    let settings = node::Settings {
        mesh_names: Host::parse_all(&arguments.mesh_name).map_err(invalid)?,
        trusted_proxies: arguments.trusted_proxy.clone(),
        backup_dir: arguments.backup_dir.as_deref().map(|dir| trim(dir).to_owned()),
        backup_on_same_disk: arguments.backup_on_same_disk,
        has_new_key: previous.is_some_and(|previous| !previous.has_same(&new, directory::KEK)),
    };
    let mut configs = Vec::new();
    for host in &new.manifest.nodes {
        let files = new.nodes.entry(host.clone()).or_default();
        configs.push(node::add(host, &new.manifest, &settings, previous, files)?);
    }
    Ok(Derived { directory: new, config: configs.swap_remove(0), expires })
}

/// Writes a directory and its context, or neither.
fn save(new: &Directory, previous: Option<&Directory>, target: &Target) -> Result<(), Failure> {
    let contexts = (!new.manifest.no_context).then(|| context::read(new, previous)).transpose()?;
    target.publish(new, || {
        contexts.map_or(Ok(()), |all| context::save(all, new)).map_err(|failure| {
            let message = format!("{}; nothing was prepared. See --no-context", failure.message());
            Failure::new(failure.exit(), message)
        })
    })
}

/// Returns the failure for an invalid argument.
fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, message)
}

/// Returns the failure for a file that is unusable or in the way.
fn rejected(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Rejected, message)
}
