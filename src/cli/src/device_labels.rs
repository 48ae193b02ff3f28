//! `device label` and `device remove`: a formation's inventory.

use std::collections::BTreeSet;

use clap::Args;
use peat_gateway_api_types::query::ListQuery;
use peat_gateway_api_types::{DeviceLabels, InventoryUpdate, PresenceUpdate};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_state::record::LabelChanges;

/// The operands of `device label`.
#[derive(Args, Debug)]
pub(crate) struct Labeling {
    /// Node ID or endpoint ID
    pub(crate) device: String,
    /// Labels to set, such as `team=north`; `team=` removes one
    #[arg(value_name = "NAME=VALUE", value_parser = assignment)]
    labels: Vec<(String, String)>,
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').ok_or("expected NAME=VALUE, or NAME= to remove a label")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl Labeling {
    fn changes(&self) -> LabelChanges {
        self.labels.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect()
    }

    /// Returns the update of a device that the formation has. Without labels, it changes nothing.
    pub(crate) fn update(&self) -> PresenceUpdate {
        let mut update = PresenceUpdate::default();
        update.labels = Some(self.changes()).filter(|labels| !labels.is_empty());
        update
    }

    /// Lists the device, whether or not the formation has it.
    pub(crate) async fn add(&self, client: &Client, org: &str, app: &str) -> Result<(), Error> {
        let devices = vec![DeviceLabels { name: self.device.clone(), labels: self.changes() }];
        client
            .send(requests::update_inventory(org, app, &InventoryUpdate { devices }))
            .await
            .map(drop)
    }
}

/// Deletes a device's unused tokens, and removes it from the inventory.
pub(crate) async fn remove(
    client: &Client,
    org: &str,
    app: &str,
    device: &str,
) -> Result<(), Error> {
    let search = ListQuery { q: Some(device.to_owned()), ..ListQuery::default() };
    for token in client.list(requests::list_tokens(org, app).query(&search)).await?.decode()? {
        if token.node_id.as_deref() == Some(device.trim()) && token.uses == 0 && !token.revoked {
            client.send(requests::delete_token(org, &token.token_id)).await?;
        }
    }
    client.send(requests::remove_device(org, app, device)).await.map(drop)
}

/// Prints the labels that a formation's devices have, because a selector that misspells one matches nothing.
pub(crate) async fn explain_no_match(client: &Client, org: &str, app: &str) -> Result<(), Error> {
    let devices = client.list(requests::list_devices(org, app)).await?.decode()?;
    let names = BTreeSet::from_iter(devices.iter().flat_map(|device| device.labels.keys()));
    eprintln!(
        "note: no device matches the selector; the labels in use are {:?}",
        Vec::from_iter(names)
    );
    Ok(())
}

/// Writes labels for a table, as `device label` takes them.
pub(crate) fn label_text<'l>(labels: impl Iterator<Item = (&'l String, &'l str)>) -> String {
    labels.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
}
