//! `snapshot inspect --recovery-file`: proves that a recovery file opens a backup, without writing or contacting anything
//! but the backups and the key provider.

use std::path::Path;

use peat_gateway_cluster::backup::Inspection;
use peat_gateway_keys::{Keyring, check};

use crate::installed::RecoveredKeys;
use crate::prepare::recovered::Recovered;
use crate::runtime::on_this_thread;
use crate::{Exit, Failure, amount, chain};

/// What a recovery file has opened. It is empty for an ordinary inspection.
#[derive(Clone, Debug, Default)]
pub(super) struct Rehearsal {
    keyring: Option<Keyring>,
    /// The index at which the newest configuration was saved.
    index: Option<u64>,
}

impl Rehearsal {
    /// Opens the configuration that a restore would install.
    pub(super) fn open(
        &mut self,
        backups: &Path,
        recovery_file: &Path,
    ) -> Result<RecoveredKeys<'_>, Failure> {
        let recovered = Recovered::open(backups, recovery_file)?;
        self.index = Some(recovered.index);
        Ok(RecoveredKeys { config: recovered.config()?, keyring: &mut self.keyring })
    }

    /// Decrypts the backup's key check, as a restored node would.
    pub(super) fn check(self, backup: &Inspection) -> Result<(), Failure> {
        let Some(index) = self.index else { return Ok(()) };
        let fails = |reason: String| {
            Failure::new(
                Exit::Rejected,
                format!("the recovery file doesn't open this backup: {reason}"),
            )
        };
        let keyring =
            self.keyring.ok_or_else(|| fails("the nodes have saved no key".to_owned()))?;
        let seal_domain = backup.seal_domain.unwrap_or_default();
        on_this_thread(check::pass(&keyring, seal_domain, &backup.key_check))?
            .map_err(|error| fails(chain(&error)))?;
        if index < backup.applied_index {
            eprintln!(
                "warning: the backup is newer than the configuration; check that `cluster backups` shows this recovery file"
            );
        }
        eprintln!(
            "the recovery file opens the backup of {}",
            amount::format_timestamp(backup.clock_ms)
        );
        Ok(())
    }
}
