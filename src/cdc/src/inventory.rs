//! The devices that a sink with the option `devices` receives. They never enter the journal. (ADR 0081)

use std::sync::Arc;

use peat_gateway_api_types::DeviceRecord;
use peat_gateway_host::causes::chain;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::query;
use peat_gateway_state::record::Sink;
use serde_json::{Map, Value, json};

use crate::journal::{Inventory, InventoryError, Journal, read_blocking};
use crate::redaction::Redactor;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::{Failure, Invalid, ListDevices};

/// Returns the function that lists the devices of a sink's formations, with redacted labels.
pub(crate) fn for_sink<J: Journal>(
    journal: &Arc<J>,
    sink: &Sink,
    credentials: &SinkCredentials,
) -> Result<Option<ListDevices>, Invalid> {
    let Some(inventory) = journal.inventory() else { return Ok(None) };
    // `keep_fields` lists fields of documents, and would leave no labels.
    let redactor = (sink.redaction.as_ref())
        .map(|fields| Redactor::keeping(&[], fields, credentials.hash_key.as_ref()))
        .transpose()?;
    let source =
        Arc::new(Source { journal: Arc::clone(journal), inventory, sink: sink.clone(), redactor });
    Ok(Some(Arc::new(move || {
        let source = Arc::clone(&source);
        Box::pin(async move {
            let listed = source.list().await;
            listed
                .map_err(|error| Failure::down(format!("could not list them: {}", chain(&*error))))
        })
    })))
}

struct Source<J> {
    journal: Arc<J>,
    inventory: Arc<dyn Inventory>,
    sink: Sink,
    redactor: Option<Redactor>,
}

impl<J: Journal> Source<J> {
    async fn list(&self) -> Result<Vec<(AppId, DeviceRecord)>, InventoryError> {
        let org = self.sink.org_id.clone();
        let formations = read_blocking(&self.journal, move |journal| {
            query::formations(journal.view().as_ref(), &org, None, usize::MAX)
        });
        let mut devices = Vec::new();
        for formation in formations.await? {
            let app = formation.app_id.clone();
            if !self.sink.filter.has_formation(&app) {
                continue;
            }
            for mut device in self.inventory.devices(formation).await? {
                self.redact(&mut device);
                devices.push((app.clone(), device));
            }
        }
        Ok(devices)
    }

    /// Treats the labels as the fields of a document.
    fn redact(&self, device: &mut DeviceRecord) {
        let Some(redactor) = &self.redactor else { return };
        let redacted = redactor.document(json!(device.labels).to_string().as_bytes());
        let labels: Map<String, Value> = serde_json::from_slice(&redacted).unwrap_or_default();
        let texts =
            labels.into_iter().filter_map(|(name, value)| Some((name, value.as_str()?.to_owned())));
        device.labels = texts.collect();
    }
}
