//! Reads and updates the cluster settings.

use peat_gateway_state::command::UpdateSettings;
use peat_gateway_state::record::ClusterSettings;
use peat_gateway_state::{Command, query};

use super::access::{Operation, Resource, authorize};
use super::{Call, Error, Kind, Reply, Service, Snapshot};

impl Service {
    /// Returns the cluster's settings.
    ///
    /// # Errors
    /// `not_initialized` until the first leader has written them.
    pub async fn settings(&self, call: &Call) -> Result<Reply<ClusterSettings>, Error> {
        authorize(&call.caller, Operation::ReadSettings, Resource::Platform)?;
        stored(&self.read(call).await?)
    }

    /// Updates the specified settings and returns all settings.
    ///
    /// # Errors
    /// `invalid_settings`.
    pub async fn update_settings(
        &self,
        call: &Call,
        changes: UpdateSettings,
    ) -> Result<Reply<ClusterSettings>, Error> {
        authorize(&call.caller, Operation::UpdateSettings, Resource::Platform)?;
        let done = self.propose(call, Command::UpdateSettings(changes)).await?;
        stored(&self.read_newest(done.index).await?)
    }
}

fn stored(snapshot: &Snapshot) -> Result<Reply<ClusterSettings>, Error> {
    let settings = query::settings(snapshot.reader())?.ok_or_else(|| {
        Error::new(Kind::Unavailable, "not_initialized", "the cluster is not initialized yet")
    })?;
    Ok(Reply { value: settings, index: snapshot.index() })
}
