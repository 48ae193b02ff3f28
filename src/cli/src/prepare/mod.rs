//! `prepare`: writes what the nodes of a cluster need, for the packaged service (ADR 0075). No node is contacted.
//!
//! ```text
//!   hosts, options ──┐    secrets          ┌─► a new directory, with one rename
//!                    ├──► certificates  ───┤
//!   --from DIR ──────┘    configuration    └─► the operator's context
//! ```
//!
//! Everything is generated and validated in memory first. Growing a cluster and renewing its certificates are the same
//! operation: a new directory from the previous one.

mod certificates;
mod context;
mod directory;
mod host;
mod node;
mod report;

use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_config::duration::seconds_within;
use peat_gateway_config::path_argument;
use peat_gateway_host::saved_text::{decode, trim};
use zeroize::Zeroizing;

use crate::contexts::context_name;
use crate::{Exit, Failure, output, pki};
use directory::{Content, Directory, Manifest, content};
use host::Host;
use report::Report;

const ADMIN_TOKEN: &str = "admin-token";
const SECRETS_HEADING: &str = "Existing secrets";
const DAY_SECS: u64 = 24 * 3600;

/// Arguments of `prepare`.
#[derive(Args, Debug)]
pub struct Arguments {
    /// DNS name or IP address of each node; with --from, of the nodes to add
    #[arg(value_name = "HOST", required_unless_present = "from")]
    hosts: Vec<String>,
    /// New directory to write
    #[arg(long, value_name = "DIR", value_parser = path_argument())]
    dir: PathBuf,
    /// Keep the secrets, CAs, nodes and settings of this prepared directory, whose cluster is already running
    #[arg(long, value_name = "DIR", value_parser = path_argument())]
    from: Option<PathBuf>,
    /// Leave out this node of --from; can be repeated
    #[arg(long, value_name = "HOST", requires = "from")]
    without: Vec<String>,
    /// Name or address that devices are given, and keep; can be repeated [default: the nodes' hosts]
    #[arg(long, value_name = "HOST")]
    mesh_name: Vec<String>,
    /// Further name or address in the API's certificates, such as a load balancer's; can be repeated
    #[arg(long, value_name = "HOST")]
    api_name: Vec<String>,
    /// Address or network of a proxy that terminates TLS and sets X-Forwarded-For, such as 10.0.0.0/24; can be repeated
    #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
    trusted_proxy: Vec<String>,
    /// TCP port of the API and the admin UI, such as 443 [default: 8080]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    api_port: Option<u16>,
    /// Directory on another disk of the nodes, or s3://BUCKET/PREFIX, for hourly backups [default: /var/lib/peat-gateway/backups]
    #[arg(long, value_name = "LOCATION")]
    backup_dir: Option<String>,
    /// Accept a --backup-dir on the disk of the data or of the system
    #[arg(long, requires = "backup_dir")]
    backup_on_same_disk: bool,
    /// AWS credentials file with a default profile, for a bucket
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    aws_credentials: Option<PathBuf>,
    /// Lifetime of issued certificates, such as 365d [default: 824 days for the API, and until the CA expires between nodes]
    #[arg(long, value_name = "TIME", value_parser = seconds_within(1..=3650 * DAY_SECS))]
    valid_for: Option<u64>,
    /// Name of the context to save [default: the name of the first prepared directory]
    #[arg(long, value_name = "NAME", value_parser = context_name)]
    context: Option<String>,
    /// Save no context
    #[arg(long, conflicts_with = "context")]
    no_context: bool,
    #[command(flatten)]
    certificates: certificates::Options,
    /// File with the key-encryption key of a cluster that already has one
    #[arg(long, help_heading = SECRETS_HEADING, value_name = "FILE", value_parser = path_argument())]
    kek_file: Option<PathBuf>,
    /// File with the admin token
    #[arg(long, help_heading = SECRETS_HEADING, value_name = "FILE", value_parser = path_argument())]
    admin_token_file: Option<PathBuf>,
    /// File with the cluster token
    #[arg(long, help_heading = SECRETS_HEADING, value_name = "FILE", value_parser = path_argument())]
    cluster_token_file: Option<PathBuf>,
}

/// Runs the command.
///
/// # Errors
/// An argument or a file is unusable, the directory or the context already exists, or writing fails. No directory was
/// written.
pub fn run(arguments: &Arguments) -> Result<(), Failure> {
    // This drops a final slash, with which the system would follow a link.
    let path: PathBuf = arguments.dir.components().collect();
    directory::check_unused(&path)?;
    let previous = arguments.from.as_deref().map(Directory::read).transpose()?;
    let previous = previous.as_ref();
    let manifest = manifest(arguments, &path, previous)?;
    let mut new = Directory { path, manifest, ..Directory::default() };

    add_secrets(arguments, previous, &mut new)?;
    // Nodes that already talk to each other share a token. A key alone may be that of a box, or of a backup.
    let is_adopted = arguments.cluster_token_file.is_some();
    let expires = certificates::add(&arguments.certificates, previous, is_adopted, &mut new)?;
    let settings = node::Settings {
        mesh_names: Host::parse_all(&arguments.mesh_name).map_err(invalid)?,
        trusted_proxies: arguments.trusted_proxy.clone(),
        backup_dir: arguments.backup_dir.as_deref().map(|dir| trim(dir).to_owned()),
        backup_on_same_disk: arguments.backup_on_same_disk,
    };
    let mut configs = Vec::new();
    for host in &new.manifest.nodes {
        let files = new.nodes.entry(host.clone()).or_default();
        configs.push(node::add(host, &new.manifest, &settings, previous, files)?);
    }

    let has_context = !arguments.no_context;
    let contexts = has_context.then(|| context::read(&new, previous)).transpose()?;
    new.publish(|| {
        contexts.map_or(Ok(()), |all| context::save(all, &new)).map_err(|failure| {
            let message = format!("{}; nothing was prepared. See --no-context", failure.message());
            Failure::new(failure.exit(), message)
        })
    })?;
    let report = Report { new: &new, previous, config: &configs[0], expires, has_context };
    output::write(&report.instructions())?;
    for warning in report.warnings() {
        eprintln!("warning: {warning}");
    }
    Ok(())
}

fn manifest(
    arguments: &Arguments,
    path: &Path,
    previous: Option<&Directory>,
) -> Result<Manifest, Failure> {
    let parse = |list: &[String]| Host::parse_all(list).map_err(invalid);
    let mut manifest = previous.map(|previous| previous.manifest.clone()).unwrap_or_default();
    let listed = parse(&arguments.hosts)?;
    for host in parse(&arguments.without)? {
        if !manifest.nodes.contains(&host) || listed.contains(&host) {
            return Err(invalid(format!(
                "--without {host} must name a node of --from that isn't added"
            )));
        }
        manifest.nodes.retain(|node| *node != host);
    }
    for host in listed {
        if !manifest.nodes.contains(&host) {
            manifest.nodes.push(host);
        }
    }
    check_hosts(&manifest.nodes)?;
    if !arguments.api_name.is_empty() {
        manifest.api_names = parse(&arguments.api_name)?;
    }
    // A bare number means seconds, whereas OpenSSL's users are used to days.
    if let Some(secs) = arguments.valid_for.filter(|secs| *secs < DAY_SECS) {
        return Err(invalid(format!(
            "--valid-for is {secs} seconds; use at least one day, such as 365d"
        )));
    }
    manifest.valid_for_secs = arguments.valid_for.or(manifest.valid_for_secs);
    manifest.api_port = arguments.api_port.or(manifest.api_port);
    if manifest.api_port() == node::PEER_PORT {
        return Err(invalid("the nodes use that --api-port for each other; choose another"));
    }
    if let Some(name) = &arguments.context {
        manifest.context.clone_from(name);
    } else if previous.is_none() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        manifest.context = name.replace(|one: char| context_name(&one.to_string()).is_err(), "-");
    }
    Ok(manifest)
}

fn check_hosts(hosts: &[Host]) -> Result<(), Failure> {
    if hosts.is_empty() {
        return Err(invalid("no node would remain; name the nodes to add"));
    }
    let local = hosts.iter().find(|host| host.loopback().is_some());
    let remote = hosts.iter().find(|host| host.loopback().is_none());
    if let Some((local, remote)) = local.zip(remote) {
        return Err(invalid(format!(
            "{remote} can't reach {local}; use an address on the network"
        )));
    }
    for (position, host) in hosts.iter().enumerate() {
        let same = hosts[..position].iter().find(|other| other.node_name() == host.node_name());
        if let Some(other) = same {
            return Err(invalid(format!("{other} and {host} would have the same node name")));
        }
    }
    Ok(())
}

/// Adds the secrets to the directory and to each node. Only a new cluster gets generated ones.
fn add_secrets(
    arguments: &Arguments,
    previous: Option<&Directory>,
    new: &mut Directory,
) -> Result<(), Failure> {
    for (name, file) in [
        ("kek", &arguments.kek_file),
        (ADMIN_TOKEN, &arguments.admin_token_file),
        ("cluster-token", &arguments.cluster_token_file),
    ] {
        let secret = match (file, previous) {
            (Some(file), _) => read_text(file)?,
            (None, Some(previous)) => previous.shared(name)?,
            (None, None) => {
                let secret = pki::random_secret();
                content(
                    secret.map_err(|error| Failure::new(Exit::Failed, error.to_string()))? + "\n",
                )
            }
        };
        new.files.insert(name.to_owned(), secret);
    }
    let mut shared = new.files.clone();
    if let Some(file) = &arguments.aws_credentials {
        shared.insert(node::AWS_CREDENTIALS.to_owned(), read_aws_credentials(file)?);
    }
    for host in &new.manifest.nodes {
        new.nodes.insert(host.clone(), shared.clone());
    }
    Ok(())
}

/// Reads a credentials file. With an empty one, the backups would fail only once the nodes run.
fn read_aws_credentials(path: &Path) -> Result<Content, Failure> {
    let file = read_text(path)?;
    let lines = file.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let profile = lines.skip_while(|line| !line.starts_with(b"[default]")).skip(1);
    if profile.take_while(|line| !line.starts_with(b"[")).any(|line| line.contains(&b'=')) {
        return Ok(file);
    }
    Err(rejected(format!(
        "could not use {}: it needs a [default] profile, usually with aws_access_key_id and aws_secret_access_key",
        path.display()
    )))
}

/// Reads a text file in any common encoding, and returns it as UTF-8 with one final line break.
fn read_text(path: &Path) -> Result<Content, Failure> {
    let text = decode(&directory::read(path)?).map(Zeroizing::new);
    let text =
        text.map_err(|error| rejected(format!("could not use {}: {error}", path.display())))?;
    Ok(content(format!("{}\n", trim(&text))))
}

/// Returns the failure for an invalid argument.
fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, message)
}

/// Returns the failure for a file that is unusable or in the way.
fn rejected(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Rejected, message)
}
