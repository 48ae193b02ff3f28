//! Gives delivery the devices that a sink has asked for.

use futures_util::future::BoxFuture;
use peat_gateway_api_types::DeviceRecord;
use peat_gateway_cdc::{Inventory, InventoryError};
use peat_gateway_state::record::Formation;

use super::Devices;

impl Inventory for Devices {
    fn devices(
        &self,
        formation: Formation,
    ) -> BoxFuture<'_, Result<Vec<DeviceRecord>, InventoryError>> {
        Box::pin(async move {
            let snapshot = self.store.read_local().await?;
            let records = self.rosters.read(snapshot, formation, |_, roster| Ok(roster.records()));
            Ok(records.await?.value)
        })
    }
}
