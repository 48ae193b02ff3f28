//! Lets the commands that run offline on a server use its node's configuration.

use std::env;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use peat_gateway_config::{Config, Environment as _, Flags, Process, path_argument};
use peat_gateway_keys::Keyring;
use rustix::process::geteuid;

use crate::{Exit, Failure};

/// The packaged service's configuration and secrets.
pub(crate) const ETC: &str = "/etc/peat-gateway";
/// The file in [`ETC`] with the credentials for AWS.
pub(crate) const AWS_CREDENTIALS: &str = "aws-credentials";
/// The file that the packaged service reads.
const PACKAGED: &str = "/etc/peat-gateway/config.toml";

/// The option that names a node's configuration.
#[derive(Args, Clone, Debug)]
pub struct Installed {
    /// The node's configuration, which has the keys and the default paths [default: PEAT_CONFIG, or the package's]
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    config: Option<PathBuf>,
    /// AWS credentials file with a default profile, for a bucket or KMS [default: as for the AWS CLI, or the installed one]
    #[arg(long, value_name = "FILE", value_parser = path_argument())]
    pub(crate) aws_credentials: Option<PathBuf>,
}

/// The snapshot that an offline command reads.
pub struct SnapshotSource<'c> {
    /// A file, a directory or a URL. The binary replaces it with a decrypted file.
    pub location: &'c mut PathBuf,
    /// The data directory that the command writes, if any.
    pub data_dir: Option<PathBuf>,
    /// Where the keys are configured.
    pub installed: &'c Installed,
    /// Set if a recovery file has supplied the configuration instead.
    pub recovered: Option<RecoveredKeys<'c>>,
}

/// The keys that a recovery file has opened.
pub struct RecoveredKeys<'c> {
    /// A node's configuration.
    pub config: Config,
    /// The binary, which knows the key providers, stores the configured keys here.
    pub keyring: &'c mut Option<Keyring>,
}

/// Makes the process use a credentials file: the given one or, if there are no other credentials, the installed one.
///
/// The AWS SDK takes the path only from a variable, which can't be set safely, so this starts the command again.
///
/// # Errors
/// That failed.
pub(crate) fn use_aws_credentials(given: Option<&Path>) -> Result<(), Failure> {
    const VARIABLE: &str = "AWS_SHARED_CREDENTIALS_FILE";
    const OTHERS: [&str; 4] =
        ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE"];
    let variables = Process.variables();
    let has_profile = |home: &String| Path::new(home).join(".aws").exists();
    let has_others = OTHERS.iter().chain(&[VARIABLE]).any(|name| variables.contains_key(*name))
        || variables.get("HOME").is_some_and(has_profile);
    let installed = Path::new(ETC).join(AWS_CREDENTIALS);
    let file = match given {
        Some(file) => file,
        None if !has_others && File::open(&installed).is_ok() => &installed,
        None => return Ok(()),
    };
    if env::var_os(VARIABLE).is_some_and(|current| current == file) {
        return Ok(());
    }
    File::open(file).map_err(|error| {
        Failure::new(Exit::Failed, format!("could not read {}: {error}", file.display()))
    })?;
    let mut again = Command::new(env::current_exe()?);
    for name in OTHERS {
        again.env_remove(name);
    }
    Err(again.args(env::args_os().skip(1)).env(VARIABLE, file).exec().into())
}

impl Installed {
    /// Loads the configuration. If no file is named and the variables alone aren't `sufficient`, the package's file is
    /// added. It isn't read otherwise, because only the service's user can read its secrets.
    ///
    /// # Errors
    /// The configuration is invalid or unreadable.
    pub fn load(&self, sufficient: impl Fn(&Config) -> bool) -> Result<Config, Failure> {
        let load = |config| {
            Config::load(&Flags { config, ..Flags::default() }, &Process)
                .map_err(|problems| Failure::new(Exit::Configuration, problems.to_string()))
        };
        let given = load(self.config.clone())?;
        if self.names_file() || sufficient(&given) || !Path::new(PACKAGED).exists() {
            return Ok(given);
        }
        load(Some(PACKAGED.into()))
    }

    fn names_file(&self) -> bool {
        self.config.is_some() || Process.variables().contains_key("PEAT_CONFIG")
    }

    /// Returns the given location, or else that of the node's scheduled backups.
    pub(crate) fn backups(&self, given: Option<&Path>) -> Result<PathBuf, Failure> {
        if let Some(given) = given {
            return Ok(given.to_owned());
        }
        let missing = "specify the snapshot, or a configuration that has backup.dir: --config FILE";
        let config = self.load(|config| config.backup.dir.is_some())?;
        config.backup.dir.ok_or_else(|| Failure::new(Exit::Usage, missing))
    }

    /// Returns the given directory, or else the node's. The default of `serve` depends on the working directory, so it
    /// doesn't count.
    pub(crate) fn data_dir(&self, given: Option<&Path>) -> Result<PathBuf, Failure> {
        if let Some(given) = given {
            return Ok(given.to_owned());
        }
        let data_dir = self.load(|config| config.gateway.data_dir.is_absolute())?.gateway.data_dir;
        if !data_dir.is_absolute() {
            let missing =
                "specify --data-dir DIR, or a configuration that has its full path: --config FILE";
            return Err(Failure::new(Exit::Usage, missing));
        }
        let existing = data_dir.ancestors().find_map(|path| fs::metadata(path).ok());
        if geteuid().is_root() && existing.is_some_and(|found| found.uid() != 0) {
            let message = format!(
                "the node couldn't use files that root writes to {}; run the command as its owner, such as with \
                 `sudo -u peat-gateway`",
                data_dir.display()
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        Ok(data_dir)
    }
}
