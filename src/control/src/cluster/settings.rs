//! Reads and updates the cluster settings.

use std::sync::Arc;

use peat_gateway_state::command::UpdateSettings;
use peat_gateway_state::record::ClusterSettings;
use peat_gateway_state::{Command, query};

use crate::access::{Operation, Resource, authorize};
use crate::keys::Keys;
use crate::store::Store;
use crate::{Call, Cluster, Error, Kind, Reply, Snapshot};

/// Reads and updates the cluster settings.
#[derive(Clone)]
pub struct ReplicatedSettings {
    pub(crate) store: Store,
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) keys: Keys,
}

impl ReplicatedSettings {
    pub(crate) fn new(store: Store, cluster: Arc<dyn Cluster>, keys: Keys) -> Self {
        Self { store, cluster, keys }
    }

    /// Returns the cluster's settings.
    ///
    /// # Errors
    /// `not_initialized` until the first leader has written them.
    pub async fn get(&self, call: &Call) -> Result<Reply<ClusterSettings>, Error> {
        authorize(&call.caller, Operation::ReadSettings, Resource::Platform)?;
        stored(&self.store.read(call).await?)
    }

    /// Updates the specified settings and returns all settings.
    ///
    /// # Errors
    /// `invalid_settings`.
    pub async fn update(
        &self,
        call: &Call,
        changes: UpdateSettings,
    ) -> Result<Reply<ClusterSettings>, Error> {
        authorize(&call.caller, Operation::UpdateSettings, Resource::Platform)?;
        let done = self.store.propose(call, Command::UpdateSettings(changes)).await?;
        stored(&self.store.read_linearizable(done.index).await?)
    }
}

fn stored(snapshot: &Snapshot) -> Result<Reply<ClusterSettings>, Error> {
    let settings = query::settings(snapshot.reader())?.ok_or_else(|| {
        Error::new(Kind::Unavailable, "not_initialized", "the cluster is not initialized yet")
    })?;
    Ok(Reply { value: settings, index: snapshot.index() })
}
