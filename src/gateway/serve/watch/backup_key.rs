//! Reports that backups depend on the key that this node generated, which is lost together with the data.

use std::time::Duration;

use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, ProblemKind};
use peat_gateway_keys::Keyring;
use peat_gateway_keys::check::missing_keys;
use peat_gateway_keys::ring::sealed_with;
use peat_gateway_state::{ReadError, Reader, query};

use super::Context;

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the problem up to date for as long as it is polled.
pub(super) async fn watch(context: Context) {
    // Without a configured key or backups, the node is a trial that has nothing to mismatch.
    let is_trial = context.configured_keys.is_none() && context.backups.is_none();
    let Some(file) = context.generated_key.clone().filter(|_| !is_trial) else { return };
    let refresh = async move || {
        let view = context.handle.local_view();
        let configured = context.configured_keys.clone();
        let is_needed = spawn_blocking(move || needs_another_key(&view, configured.as_ref()));
        let remedy = match context.configured_keys {
            Some(_) => {
                "run `peat-gateway keys rotate`, which switches to the configured key, and wait until it finishes"
            }
            None => "copy that file to another disk, set PEAT_KEK_FILE to the copy, and restart",
        };
        let cause = format!(
            "backups and further nodes need the generated key in {}, which is not a configured key",
            file.display()
        );
        let diagnosis = is_needed.await??.then(|| Diagnosis::new(cause, remedy));
        context.problems.diagnose(ProblemKind::BACKUP_KEY, diagnosis);
        Ok(())
    };
    Periodic::new("check the key of backups", INTERVAL).run(refresh).await;
}

/// Whether a backup of this state couldn't be opened with the configured keys alone.
fn needs_another_key(view: &dyn Reader, configured: Option<&Keyring>) -> Result<bool, ReadError> {
    let Some(settings) = query::settings(view)? else { return Ok(false) };
    let Some(configured) = configured else { return Ok(true) };
    let active = sealed_with(&settings.key_check).unwrap_or_default();
    if configured.own_name(&active).is_none() {
        return Ok(true);
    }
    // Only during a rewrap can a secret have another key than the active one, so the scan is rare.
    let is_rewrapping = query::key_rewrap(view)?.is_some_and(|one| one.finished_at.is_none());
    Ok(is_rewrapping && missing_keys(view, configured)?.is_some())
}
