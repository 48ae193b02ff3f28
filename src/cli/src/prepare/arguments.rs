//! The arguments of `prepare`, and the choices that the manifest keeps of them.

use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_config::duration::seconds_within;
use peat_gateway_config::path_argument;

use super::directory::{Directory, Manifest};
use super::host::Host;
use super::{certificates, invalid, node, secrets};
use crate::contexts::context_name;
use crate::{Failure, wait};

const DAY_SECS: u64 = 24 * 3600;
const REPLACEMENT_HEADING: &str = "After an administrator has left";

/// Arguments of `prepare`.
#[derive(Args, Clone, Debug, Default)]
pub struct Arguments {
    /// DNS name or IP address of each node; with --from, of the nodes to add
    #[arg(value_name = "HOST", required_unless_present = "from")]
    pub(super) hosts: Vec<String>,
    /// New directory to write [default: the one in --from, which is updated]
    #[arg(long, value_name = "DIR", value_parser = path_argument(), required_unless_present = "from")]
    pub(super) dir: Option<PathBuf>,
    /// Keep the secrets, CAs, nodes and settings of this prepared directory, whose cluster is already running
    #[arg(long, value_name = "DIR", value_parser = path_argument())]
    pub(super) from: Option<PathBuf>,
    /// Rebuild a lost directory with this recovery file; --from is then the directory or s3:// URL of the backups
    #[arg(long, value_name = "FILE", value_parser = path_argument(), requires_all = ["from", "dir"])]
    pub(super) recovery_file: Option<PathBuf>,
    /// Leave out this node of --from; can be repeated
    #[arg(long, value_name = "HOST", requires = "from")]
    pub(super) without: Vec<String>,
    /// Name or address that devices are given, and keep; can be repeated [default: the nodes' hosts]
    #[arg(long, value_name = "HOST")]
    pub(super) mesh_name: Vec<String>,
    /// Further name or address in the API's certificates, such as a load balancer's; can be repeated
    #[arg(long, value_name = "HOST")]
    pub(super) api_name: Vec<String>,
    /// Address or network of a proxy that terminates TLS and sets X-Forwarded-For, such as 10.0.0.0/24; can be repeated
    #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
    pub(super) trusted_proxy: Vec<String>,
    /// TCP port of the API and the admin UI, such as 443 [default: 8080]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) api_port: Option<u16>,
    /// Directory on another disk of the nodes, or s3://BUCKET/PREFIX, for hourly backups [default: /var/lib/peat-gateway/backups]
    #[arg(long, value_name = "LOCATION")]
    pub(super) backup_dir: Option<String>,
    /// Accept a --backup-dir on the disk of the data or of the system
    #[arg(long, requires = "backup_dir")]
    pub(super) backup_on_same_disk: bool,
    /// AWS credentials file with a default profile, for a bucket
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    pub(super) aws_credentials: Option<PathBuf>,
    /// Lifetime of issued certificates, such as 365d [default: 824 days for the API, and until the CA expires between nodes]
    #[arg(long, value_name = "TIME", value_parser = seconds_within(1..=3650 * DAY_SECS))]
    pub(super) valid_for: Option<u64>,
    /// Name of the context to save [default: the name of the first prepared directory]
    #[arg(long, value_name = "NAME", value_parser = context_name)]
    pub(super) context: Option<String>,
    /// Save no context
    #[arg(long, conflicts_with = "context")]
    pub(super) no_context: bool,
    #[command(flatten)]
    pub(super) certificates: certificates::Options,
    #[command(flatten)]
    pub(super) secrets: secrets::Options,
    /// Replace the key, both tokens, the generated CAs and the recovery file of a running cluster. Each run checks the
    /// nodes, and prepares the next step
    #[arg(
        long,
        help_heading = REPLACEMENT_HEADING,
        requires = "from",
        conflicts_with_all = ["hosts", "without", "dir", "new_key", "kek_file", "admin_token_file", "cluster_token_file"]
    )]
    pub(super) replace_secrets: bool,
    /// Confirm that all clients of the API trust the new api-ca.pem
    #[arg(long, help_heading = REPLACEMENT_HEADING, requires = "replace_secrets")]
    pub(super) clients_trust_new_ca: bool,
    /// How long to wait for the nodes to load a step [default: 1m]
    #[arg(
        long,
        help_heading = REPLACEMENT_HEADING,
        requires = "replace_secrets",
        value_name = "TIME",
        value_parser = seconds_within(0..=wait::SECS_MAX)
    )]
    pub(super) wait: Option<u64>,
}

/// Returns the previous manifest, changed by the arguments.
pub(super) fn manifest(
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
    manifest.no_context |= arguments.no_context;
    if let Some(name) = &arguments.context {
        manifest.no_context = false;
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
