//! Checks this node's build against the cluster's requirement of the FIPS build.

use peat_gateway_crypto::mode::IS_FIPS;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::query::requires_fips;

use super::core::Core;
use crate::alarm_kinds::AlarmKind;
use peat_gateway_host::causes::chain;

/// Raises an alarm while the cluster requires the FIPS build and this node runs the other one.
///
/// The node keeps serving. If it refused to start, a rollback of all members would leave none to remove the setting.
pub(super) async fn watch_requirement(core: &Core) {
    if IS_FIPS {
        return;
    }
    let mut changes = core.store.changes();
    loop {
        let seen = changes.borrow_and_update().configuration;
        match requires_fips(&core.store.view()) {
            Ok(is_required) => {
                core.health.set(AlarmKind::FipsRequired, is_required.then(diagnosis))
            }
            Err(error) => {
                tracing::error!(error = chain(&error), "could not read the security settings")
            }
        }
        if changes.wait_for(|changes| changes.configuration != seen).await.is_err() {
            return;
        }
    }
}

fn diagnosis() -> Diagnosis {
    Diagnosis::new(
        "the cluster requires the FIPS build, but this node runs the standard build",
        "install the FIPS build on this node, or run: peat-gateway cluster settings --require-fips false",
    )
}
