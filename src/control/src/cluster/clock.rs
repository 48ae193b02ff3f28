//! Resolves a jump of the cluster's clock.

use peat_gateway_state::command::Extension;
use peat_gateway_state::internal::ChangeClock;

use crate::access::{Operation, Resource, authorize};
use crate::cluster::settings::ReplicatedSettings;
use crate::{Call, Error, Reply};

/// Confirms or resets the clock.
///
/// # Errors
/// `clock_conflict`.
pub async fn change_clock(
    settings: &ReplicatedSettings,
    call: &Call,
    change: ChangeClock,
) -> Result<Reply<()>, Error> {
    authorize(&call.caller, Operation::UpdateSettings, Resource::Platform)?;
    Ok(settings.store.propose(call, Extension::ChangeClock(change).into()).await?.map(drop))
}
