//! Resolves a jump of the cluster's clock.

use peat_gateway_state::command::{ChangeClock, Command};

use crate::access::{Operation, Resource, authorize};
use crate::cluster::settings::ReplicatedSettings;
use crate::{Call, Error, Reply};

impl ReplicatedSettings {
    /// Confirms or resets the clock.
    ///
    /// # Errors
    /// `clock_conflict`.
    pub async fn change_clock(&self, call: &Call, change: ChangeClock) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::UpdateSettings, Resource::Platform)?;
        Ok(self.store.propose(call, Command::ChangeClock(change)).await?.map(drop))
    }
}
