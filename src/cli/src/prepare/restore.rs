//! `snapshot restore --recovery-file`: turns a server that has only the package into the first node of a restored cluster.
//!
//! ```text
//!   saved configuration ──► ./recovered ──► its installer ──► `snapshot restore` as the service's user ──► the service
//! ```
//!
//! Each step is the one that an operator would run. Until the data is restored, a failed run can simply be repeated.

use std::ffi::OsStr;
use std::net::{ToSocketAddrs as _, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use peat_gateway_backup::recovery::destination_of;
use peat_gateway_client::{Client, requests};
use peat_gateway_config::{Config, Environment as _, Process};
use peat_gateway_net::trust;
use rustix::process::geteuid;

use super::directory::{ADMIN_TOKEN, Directory, Files, RECOVERY_KEY, lines, node_path};
use super::host::Host;
use super::publish::Target;
use super::recovered::Recovered;
use super::{Arguments, derive, invalid, node, rejected};
use crate::connection::{client_builder, local_url};
use crate::installed::{ETC, use_aws_credentials};
use crate::pki::chain;
use crate::runtime::on_this_thread;
use crate::{Exit, Failure, output, wait};

/// The prepared directory is written here, for the operator to take away.
const DIRECTORY: &str = "recovered";
/// The name of the service, and of its user.
const SERVICE: &str = "peat-gateway";
/// Timeout for the restored node to open its data and read the recovery log.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// What the operator has specified.
pub(crate) struct Restore {
    pub(crate) backups: PathBuf,
    pub(crate) recovery_file: PathBuf,
    pub(crate) host: Option<String>,
    pub(crate) aws_credentials: Option<PathBuf>,
    pub(crate) keep_tokens: bool,
}

impl Restore {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        self.check_machine()?;
        use_aws_credentials(self.aws_credentials.as_deref())?;
        let is_bucket = node::is_bucket(&self.backups.to_string_lossy());
        let backups = if is_bucket { self.backups.clone() } else { path::absolute(&self.backups)? };
        let previous = Recovered::open(&backups, &self.recovery_file)?.directory;
        let host = self.choose_host(&previous)?;
        let destination = destination_of(&backups);
        let directory = self.derive(&previous, &host, &destination)?;
        let files = &directory.nodes[&host];
        let config = node::load(files, Default::default())
            .map_err(|problems| Failure::new(Exit::Configuration, problems.to_string()))?;
        check_no_data(&config)?;

        publish(&directory)?;
        if !is_bucket {
            take_over(&destination, &backups)?;
        }
        let installer = node_path(&directory.path, &host).join(node::INSTALLER);
        execute("install the configuration", Command::new("sh").arg(installer).arg("--force"))?;
        eprintln!("installed the configuration of {host}");
        self.restore_data(&backups)?;
        let mut start = Command::new("systemctl");
        execute("start the restored node", start.args(["enable", "--now", SERVICE]))?;
        on_this_thread(report(&local_client(&config, files)?, &directory, &host))?
    }

    fn check_machine(&self) -> Result<(), Failure> {
        if !geteuid().is_root() {
            return Err(invalid(
                "this installs the configuration and starts the service; run it with sudo",
            ));
        }
        if !Path::new(ETC).is_dir() {
            return Err(invalid("install the peat-gateway package first"));
        }
        let variables = Process.variables();
        let has_variables = ["AWS_ACCESS_KEY_ID", "AWS_SHARED_CREDENTIALS_FILE", "AWS_PROFILE"]
            .iter()
            .any(|name| variables.contains_key(*name));
        if has_variables && self.aws_credentials.is_none() {
            return Err(invalid(
                "the service doesn't get this shell's AWS variables; pass --aws-credentials FILE",
            ));
        }
        Ok(())
    }

    /// Returns the node that this server becomes.
    fn choose_host(&self, previous: &Directory) -> Result<Host, Failure> {
        if let Some(host) = &self.host {
            return host.trim().parse().map_err(invalid);
        }
        let hosts = &previous.manifest.nodes;
        let is_local = |host: &&Host| {
            let mut addresses = (host.as_str(), 0).to_socket_addrs().into_iter().flatten();
            addresses.any(|address| UdpSocket::bind(address).is_ok())
        };
        let found = hosts.iter().find(|host| hosts.len() == 1 || is_local(host));
        found.cloned().ok_or_else(|| {
            let hosts = Vec::from_iter(hosts.iter().map(Host::as_str)).join(", ");
            invalid(format!(
                "none of the nodes' names leads to this server; pass --host with one of them ({hosts}), or a new one"
            ))
        })
    }

    fn derive(
        &self,
        previous: &Directory,
        host: &Host,
        destination: &Path,
    ) -> Result<Directory, Failure> {
        let is_on_own_disk = is_on_own_disk(destination);
        if is_on_own_disk {
            eprintln!(
                "warning: new backups will go to {}, on this server's own disk",
                destination.display()
            );
        }
        let mut arguments = Arguments {
            backup_dir: Some(destination.to_string_lossy().into_owned()),
            backup_on_same_disk: is_on_own_disk,
            aws_credentials: self.aws_credentials.clone(),
            ..Arguments::default()
        };
        if !previous.manifest.nodes.contains(host) {
            arguments.hosts = vec![host.to_string()];
            arguments.without = previous.manifest.nodes.iter().map(Host::to_string).collect();
        }
        let derived = derive(&arguments, Path::new(DIRECTORY), Some(previous)).map_err(|failure| {
            let message = format!(
                "{}. To pass options, restore in steps: docs/reference/recovery.md#restore-in-steps",
                failure.message()
            );
            Failure::new(failure.exit(), message)
        })?;
        Ok(derived.directory)
    }

    fn restore_data(&self, backups: &Path) -> Result<(), Failure> {
        let mut restore = Command::new("runuser");
        restore.args(["-u", SERVICE, "--"]).arg(env::current_exe()?).args(["snapshot", "restore"]);
        restore.arg(backups).arg("--config").arg(Path::new(ETC).join(node::CONFIG));
        restore.args(self.keep_tokens.then_some("--keep-tokens"));
        // The service's user reads the installed copy.
        restore.env_remove("AWS_SHARED_CREDENTIALS_FILE").current_dir("/");
        execute("restore the backup", &mut restore)
    }
}

fn is_on_own_disk(destination: &Path) -> bool {
    let device = |path: &Path| Some(fs::metadata(path).ok()?.dev());
    let own = ["/", "/var/lib", node::STATE_DIR].map(|path| device(Path::new(path)));
    device(destination).is_some_and(|device| own.contains(&Some(device)))
}

/// The restore would fail too, but only after the configuration of that node was replaced.
fn check_no_data(config: &Config) -> Result<(), Failure> {
    let data_dir = &config.gateway.data_dir;
    if !data_dir.join("FORMAT").exists() {
        return Ok(());
    }
    Err(rejected(format!(
        "{} has a node's data, so nothing was changed. To discard it, stop the service, and move it aside",
        data_dir.display()
    )))
}

/// Writes the directory for the user who ran `sudo`, in place of that of an earlier attempt.
fn publish(directory: &Directory) -> Result<(), Failure> {
    let path = &directory.path;
    let target = match Directory::read(path) {
        Ok(earlier) if earlier.has_same(directory, RECOVERY_KEY) => Target::in_place(path)?,
        _ => Target::unused(path)
            .map_err(|_| rejected(format!("./{DIRECTORY} is in the way; move it aside")))?,
    };
    target.publish(directory, || Ok(()))?;
    let Some(user) = env::var_os("SUDO_UID") else { return Ok(()) };
    execute("change the directory's owner", Command::new("chown").arg("-hR").arg(user).arg(path))
}

/// Gives the service the backups' files. Its user has another ID on a new server, and a copy may belong to anyone.
fn take_over(destination: &Path, chosen: &Path) -> Result<(), Failure> {
    let action = format!("give the user {SERVICE} the backups in {}", destination.display());
    // Only files of other users are changed, because a share may not allow root to change any. No link is followed.
    let change = ["!", "-user", SERVICE, "-execdir", "chown", "-h", "peat-gateway:", "{}", "+"];
    let mut folder = Command::new("find");
    execute(
        &action,
        folder.arg(destination.canonicalize()?).args(["-maxdepth", "0"]).args(change),
    )?;
    let is_ours = |name: &OsStr| {
        name.to_string_lossy().starts_with("peat-")
            || name == ".recovery"
            || name == ".ahead"
            || destination.join(name) == chosen
    };
    let entries = fs::read_dir(destination)?.flatten().filter(|entry| is_ours(&entry.file_name()));
    let mut files = Command::new("find");
    files.arg(destination.join(".configuration")).args(entries.map(|entry| entry.path()));
    execute(&action, files.args(change))
}

/// Runs a step, which reports its own errors. Like the service, it gets none of this shell's settings.
fn execute(action: &str, command: &mut Command) -> Result<(), Failure> {
    for name in Process.variables().keys().filter(|name| name.starts_with("PEAT_")) {
        command.env_remove(name);
    }
    let program = command.get_program().to_string_lossy().into_owned();
    let reason = match command.stdout(Stdio::null()).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(_) => "see the error above".to_owned(),
        Err(error) => format!("{program}: {error}"),
    };
    Err(Failure::new(Exit::Failed, format!("could not {action}: {reason}")))
}

/// Connects over loopback, because the node's name may still lead to the old site.
fn local_client(config: &Config, files: &Files) -> Result<Client, Failure> {
    let url = local_url(Some(&config.gateway.bind.to_string()), true);
    let certificate = chain::parse_certificates(&files["api.pem"])
        .map_err(|error| rejected(error.to_string()))?;
    let client = client_builder(&[url], trust::pinned(certificate))?.build()?;
    Ok(client.with_token(lines(&files[ADMIN_TOKEN]).next().as_deref().map(String::as_str)))
}

/// Waits until the node has read the recovery log, and prints what comes next.
async fn report(client: &Client, directory: &Directory, host: &Host) -> Result<(), Failure> {
    let is_ready = async || {
        Ok(client.send(requests::readyz()).await.err().map(|_| {
            format!("the restored node isn't ready; it logs to `journalctl -u {SERVICE}`")
        }))
    };
    wait::until(START_TIMEOUT, is_ready).await?;
    let keys = client.call(requests::get_keys()).await?;
    let replayed = client.call(requests::check_release()).await;
    let name = &directory.manifest.context;
    let state =
        if replayed.is_ok() { "has replayed the recovery log, and is held" } else { "is held" };
    let options = format!("--context {name} --token-file {name}/{ADMIN_TOKEN}");
    let mut text = format!(
        "Restored the cluster on {host}. It {state}: it delivers nothing until you release it.\n\n\
         Point the DNS names at this site. Then fetch the prepared directory to your machine, in place of any that you have:\n  \
         scp -r {host}:{DIRECTORY} {name}\n  \
         peat-gateway prepare --from {name} --context {name}\n\
         Delete ./{DIRECTORY} and the recovery file here. Check the release, and release the cluster:\n  \
         peat-gateway cluster release --dry-run {options}\n  \
         peat-gateway cluster release {options}\n"
    );
    if keys.sealing != keys.configured {
        text += &format!(
            "The backup has a retired key, so also run:\n  peat-gateway keys rotate {options}\n"
        );
    }
    output::write(&text)?;
    Ok(replayed?)
}
