//! A device that writes one long track. A `mesh-node` would take quadratic time for that.

use std::time::Instant;

use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::MeshEndpoint;
use peat_gateway_mesh::formation_key::FormationKey;

use super::device::{Behavior, Device, SyncStyle};
use super::ledger::Ledger;
use super::quic::{self, MeshDevices};

/// The device, which syncs until it is dropped.
pub(crate) struct TrackWriter {
    endpoint: MeshEndpoint,
    devices: MeshDevices,
}

impl TrackWriter {
    /// The key of the track's document.
    pub(crate) const KEY: &str = "readings:unit0-0";

    /// Opens the device's socket.
    ///
    /// # Errors
    /// No socket can be opened.
    pub(crate) async fn bind() -> anyhow::Result<Self> {
        Ok(Self { endpoint: quic::bind().await?, devices: MeshDevices::default() })
    }

    /// Returns the device's entry for `static_peers`.
    pub(crate) fn address(&self) -> String {
        quic::address(&self.endpoint)
    }

    /// Accepts the members of a formation.
    ///
    /// # Errors
    /// The credentials are invalid.
    pub(crate) fn join(&mut self, credentials: &Credentials) -> anyhow::Result<()> {
        let key =
            FormationKey::from_secret(credentials.mesh_name(), credentials.formation_secret())?;
        let behavior = Behavior { style: SyncStyle::KeepsState, arrives_on_ack: true };
        let device = Device::new(behavior, Ledger::default());
        device.add_timed_document();
        self.devices.add(device, &self.endpoint, key);
        Ok(())
    }

    /// Adds positions to the track, each with its time in the field `time`.
    pub(crate) fn write(&self, positions: usize) {
        self.devices.all.iter().for_each(|device| device.write_many(0, positions, Instant::now()));
    }
}
