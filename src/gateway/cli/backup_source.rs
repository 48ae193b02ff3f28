//! Lets `snapshot inspect`, `snapshot restore` and `cluster recover` read a file, a directory or a bucket alike, and
//! decrypt a backup with the server's keys.

use std::path::Path;
use std::{fs, io};

use peat_gateway_backup::{Decrypted, Encrypted, newest_in};
use peat_gateway_cli::installed::SnapshotSource;
use peat_gateway_cli::runtime::on_all_cores;
use peat_gateway_cli::{Command, Exit, Failure};

use crate::serve::keyring;

/// The folder for the decrypted snapshot, which a restore tolerates in a data directory. In a container, nothing else may
/// be writable. Its leftovers are deleted, so the name must be one that no operator would choose.
const FOLDER: &str = "decrypted.tmp";

/// Makes the command read a snapshot file. If that had to be decrypted, it exists until the result is dropped.
pub(super) fn resolve(command: &mut Command) -> Result<Option<Decrypted>, Failure> {
    let Some(SnapshotSource { location: source, data_dir, installed, recovered }) =
        command.snapshot_source()?
    else {
        return Ok(None);
    };
    let mut config = None;
    if let Some(recovered) = recovered {
        *recovered.keyring = keyring::configured(&recovered.config)?;
        config = Some(recovered.config);
    }
    if source.is_dir() {
        *source = newest_in(source).map_err(|error| unreadable(source, &error))?;
        eprintln!("chose {}", source.display());
    }
    let found =
        Encrypted::find(source).map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    let Some(backup) = found else { return Ok(None) };
    let config = match config {
        Some(config) => config,
        None => installed.load(|config| !matches!(keyring::configured(config), Ok(None)))?,
    };
    let keyring = keyring::configured(&config)?.ok_or_else(|| {
        let remedy = "the backup is encrypted; pass --recovery-file or the old cluster's --config, or set its PEAT_KEK_FILE, PEAT_VAULT_ADDR or PEAT_KMS_KEY_ARN";
        Failure::new(Exit::Configuration, remedy)
    })?;
    let folder = match data_dir {
        Some(data_dir) => {
            let unwritable = |error: io::Error| {
                Failure::new(
                    Exit::Failed,
                    format!("could not write to {}: {error}", data_dir.display()),
                )
            };
            fs::create_dir_all(&data_dir).map_err(unwritable)?;
            // An interrupted attempt leaves its snapshot behind. Anything else there isn't ours to delete.
            let folder = data_dir.join(FOLDER);
            let left =
                fs::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.path());
            left.filter(|path| path.extension().is_some_and(|one| one == "snapshot"))
                .try_for_each(fs::remove_file)
                .map_err(unwritable)?;
            drop(fs::remove_dir(&folder));
            folder
        }
        None => std::env::temp_dir().join(format!("peat-gateway-{FOLDER}-{}", std::process::id())),
    };
    let action =
        format!("read the backup at {}, or decrypt it into {}", source.display(), folder.display());
    let decrypting =
        async { tokio::task::spawn_blocking(move || backup.decrypt_into(&folder, &keyring)).await };
    let decrypted = on_all_cores(decrypting)?.map_err(io::Error::other)?;
    let decrypted = decrypted
        .map_err(|error| Failure::new(Exit::Failed, format!("could not {action}: {error}")))?;
    *source = decrypted.path();
    eprintln!("decrypted {}", source.file_name().unwrap_or_default().display());
    Ok(Some(decrypted))
}

fn unreadable(source: &Path, error: &io::Error) -> Failure {
    let message = format!("could not read the backup at {}: {error}", source.display());
    Failure::new(Exit::Failed, message)
}
