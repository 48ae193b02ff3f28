//! The audited override of what keeps a restored cluster held.

use peat_gateway_state::command::Extension;
use peat_gateway_state::internal::{ChangeRecovery, is_held, reopened_rotations, restore_state};

use super::Restore;
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply};

impl Restore {
    /// Releases a cluster even if its recovery log is missing, or its backup has a rotation in progress.
    ///
    /// # Errors
    /// As [`Restore::release`].
    ///
    /// Internal: not part of the API.
    #[doc(hidden)]
    pub async fn force_release(&self, call: &Call) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let reader = snapshot.reader();
        let state = restore_state(snapshot.reader())?;
        let is_blocked = is_held(reader)?
            && (state.awaits_log
                || (state.checks_rotations && !reopened_rotations(reader, &state)?.is_empty()));
        drop(snapshot);
        if is_blocked {
            // The key is for the release, which would otherwise look like a retry of this.
            let call = Call { idempotency: None, ..call.clone() };
            self.store
                .propose(&call, Extension::ChangeRecovery(ChangeRecovery::Override).into())
                .await?;
        }
        self.release(call).await
    }
}
