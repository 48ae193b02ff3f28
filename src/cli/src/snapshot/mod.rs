//! `snapshot`: saves the full state of a running cluster, and inspects and restores snapshots.
//!
//! ```text
//!   save     a node ──stream──► verified as it arrives ──► FILE (see `save`)
//!   inspect  FILE ──► every byte verified ──► summary
//!   restore  FILE ──► every byte verified ──► data directory of a new single-node cluster
//! ```
//!
//! With a recovery file, `inspect` is a rehearsal, and `restore` sets up the whole server (`prepare::restore`).

mod rehearsal;
mod report;
mod save;

use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use peat_gateway_client::requests;
use peat_gateway_cluster::backup::{self, Backup, Operator};
use peat_gateway_config::{Environment, Process, path_argument};
use rustix::process::getuid;

use self::rehearsal::Rehearsal;
pub(super) use self::report::{render_inspection, render_outcome};
pub(super) use self::save::Download;
use self::save::STDOUT;
use super::installed::{Installed, SnapshotSource, use_aws_credentials};
use super::prepare::restore::Restore;
use super::progress::ProgressMeter;
use super::runtime::on_this_thread;
use super::{Connection, Failure, Format, output};

/// Arguments of `snapshot`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Save the state of a running cluster from any node, without downtime
    Save {
        /// File to write, or - for stdout; an existing file is replaced only with --overwrite
        #[arg(value_parser = path_argument())]
        file: PathBuf,
        /// Replace FILE once the new snapshot is complete
        #[arg(long)]
        overwrite: bool,
    },
    /// Verify a snapshot and summarize its contents
    Inspect {
        /// Snapshot file, - for stdin, or the s3:// URL of a backup. A directory or a prefix selects its newest backup [default: the configured backups]
        #[arg(value_parser = path_argument())]
        file: Option<PathBuf>,
        #[command(flatten)]
        installed: Installed,
        /// Also prove that this recovery file opens the backup's configuration and key; changes nothing
        #[arg(long, value_name = "FILE", value_parser = path_argument(), conflicts_with = "config")]
        recovery_file: Option<PathBuf>,
        #[arg(skip)]
        rehearsal: Rehearsal,
    },
    /// Create a new cluster from a snapshot: its data directory or, with --recovery-file, the whole server
    Restore {
        /// File written by `snapshot save`, `org move start` or a scheduled backup, or the s3:// URL of a backup. A directory or a prefix
        /// selects its newest backup [default: the configured backups]
        #[arg(value_parser = path_argument())]
        file: Option<PathBuf>,
        #[command(flatten)]
        installed: Installed,
        /// Data directory of the new cluster's first node; must not contain data [default: the configured one]
        #[arg(long, value_name = "DIR", value_parser = path_argument())]
        data_dir: Option<PathBuf>,
        /// Keep enrollment and API tokens valid, including those that were used up or revoked after the
        /// snapshot was taken
        #[arg(long)]
        keep_tokens: bool,
        /// Start delivery and mesh observation once the recovery log is replayed, without waiting for `cluster release`
        #[arg(long)]
        release: bool,
        /// Also install the saved configuration and keys, and start the service; needs root and the package
        #[arg(
            long,
            value_name = "FILE",
            value_parser = path_argument(),
            conflicts_with_all = ["config", "data_dir", "release", "output"]
        )]
        recovery_file: Option<PathBuf>,
        /// This server's DNS name or IP address, an old node's or a new one [default: the old node's that leads here]
        #[arg(long, requires = "recovery_file")]
        host: Option<String>,
    },
}

impl Arguments {
    /// See [`crate::Command::snapshot_source`].
    pub(super) fn source(&mut self) -> Result<Option<SnapshotSource<'_>>, Failure> {
        let (file, installed, data_dir, recovery) = match &mut self.verb {
            Verb::Save { .. } | Verb::Restore { recovery_file: Some(_), .. } => return Ok(None),
            Verb::Inspect { file, installed, recovery_file, rehearsal } => {
                (file, installed, None, recovery_file.as_deref().map(|file| (file, rehearsal)))
            }
            Verb::Restore { file, installed, data_dir, .. } => {
                let data_dir = installed.data_dir(data_dir.as_deref())?;
                (file, installed, Some(data_dir), None)
            }
        };
        use_aws_credentials(installed.aws_credentials.as_deref())?;
        let location = file.insert(installed.backups(file.as_deref())?);
        let recovered =
            recovery.map(|(file, rehearsal)| rehearsal.open(location, file)).transpose()?;
        Ok(Some(SnapshotSource { location, data_dir, installed, recovered }))
    }
}

/// Runs the subcommand.
///
/// # Errors
/// A request fails, or the snapshot can't be read, written or restored.
pub(super) fn run(arguments: Arguments) -> Result<(), Failure> {
    let format = arguments.connection.format();
    match arguments.verb {
        Verb::Save { file, overwrite } => {
            let download = Download::to(&file, overwrite)?;
            on_this_thread(async {
                download
                    .save(&arguments.connection.connect(&Process)?, requests::get_snapshot())
                    .await
            })?
        }
        Verb::Inspect { file, installed, rehearsal, .. } => {
            let file = installed.backups(file.as_deref())?;
            let mut meter = ProgressMeter::new("inspecting");
            let inspection = if file.as_path() == Path::new(STDOUT) {
                backup::inspect_stream(&mut io::stdin(), &mut |p| meter.show(p))?
            } else {
                backup::inspect(&file, &mut |progress| meter.show(progress))?
            };
            output::write(&render_inspection(format, &inspection))?;
            rehearsal.check(&inspection)
        }
        Verb::Restore {
            file,
            installed,
            keep_tokens,
            recovery_file: Some(recovery_file),
            host,
            ..
        } => {
            let backups = installed.backups(file.as_deref())?;
            let aws_credentials = installed.aws_credentials;
            Restore { backups, recovery_file, host, aws_credentials, keep_tokens }.run()
        }
        Verb::Restore { file, installed, data_dir, keep_tokens, release, .. } => {
            let file = installed.backups(file.as_deref())?;
            let data_dir = installed.data_dir(data_dir.as_deref())?;
            let options = Backup { keeps_tokens: keep_tokens, is_released: release };
            let mut meter = ProgressMeter::new("restoring");
            let outcome =
                backup::restore(&file, &data_dir, options, &operator(), &mut |p| meter.show(p))?;
            let carried = backup::carried_move(&file);
            let mut text =
                render_outcome(format, &outcome, &data_dir, carried.is_none().then_some(options));
            if let Some(carried) = carried.filter(|_| format == Format::Table) {
                let org = carried.org_id;
                text += &format!(
                    "'{org}' stays stopped. On the new cluster, `org move status {org}` shows the next step.\n"
                );
            }
            Ok(output::write(&text)?)
        }
    }
}

/// Returns the user and host that run this command, for the audit log.
pub(super) fn operator() -> Operator {
    Operator { user: format!("uid {}", getuid().as_raw()), host: Process.host_name() }
}
