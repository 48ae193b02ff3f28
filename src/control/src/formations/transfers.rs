//! Finds peat-node's file transfers that wait for the gateway.
//!
//! A sender makes each of its peers a target, and waits until all have reported a result in the transfer's document.
//! The gateway never writes to the mesh, so such a transfer stays unfinished until its sender cancels it.

use std::cmp::Reverse;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_api_types::WaitingTransfer;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::{Reader, query};
use serde::Deserialize;
use serde_json::Value;

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply};

/// The start of the keys of the documents that describe transfers.
const KEY_PREFIX: &str = "file_distributions:";
/// The hexadecimal digits of an endpoint ID with which a transfer names a target.
const SHORT_ID_DIGITS: usize = 10;

/// The part of the sender's description that matters here.
#[derive(Deserialize)]
struct Metadata {
    distribution_id: String,
    status: String,
    target_nodes: Vec<String>,
}

impl Metadata {
    /// Reads a document, whose bytes are in base64. Before peat-protocol rc.9, the field was named `data`.
    fn of(content: &Value) -> Option<Self> {
        let encoded = content.get("metadata").or_else(|| content.get("data"))?.as_str()?;
        serde_json::from_slice(&STANDARD.decode(encoded).ok()?).ok()
    }
}

impl Formations {
    /// Lists the file transfers that have the gateway as a target and haven't been canceled, newest first.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn waiting_transfers(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<Vec<WaitingTransfer>>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let org = scope.org.clone();
        let app = scope.app.clone();
        let Reply { value: unfinished, index } =
            snapshot.read_long(move |reader| unfinished(reader, &scope)).await?;
        if unfinished.is_empty() {
            // The gateway's ID would cost a call to the key provider.
            return Ok(Reply { value: Vec::new(), index });
        }
        let snapshot = self.store.read(call).await?;
        let (formation, genesis) = self.decrypt_genesis(snapshot, &org, &app).await?.value;
        let mut gateway = self.endpoint_in(&formation, &genesis).await?.to_string();
        gateway.truncate(SHORT_ID_DIGITS);
        let waiting = unfinished.into_iter().filter(|(_, targets)| targets.contains(&gateway));
        Ok(Reply { value: waiting.map(|(transfer, _)| transfer).collect(), index })
    }
}

/// Returns the transfers that haven't been canceled, each with its targets.
fn unfinished(
    reader: &dyn Reader,
    scope: &FormationRef,
) -> Result<Vec<(WaitingTransfer, Vec<String>)>, Error> {
    let mut documents: Vec<(u64, DocumentKey)> = Vec::new();
    query::scan_documents(reader, (&scope.org, &scope.app), KEY_PREFIX, None, &mut |key, head| {
        if !head.deleted {
            documents.push((head.last_modified, key));
        }
        true
    })?;
    documents.sort_by_key(|(last_modified, _)| Reverse(*last_modified));
    let mut found = Vec::new();
    for (last_modified, key) in documents {
        let stored = query::document_state(reader, &scope.org, &scope.app, &key)?;
        // A document that can't be decoded must not hide the others. Reading it reports the error.
        let state = stored.and_then(|stored| peat_gateway_cdc::content::state(&stored).ok());
        let metadata = state.and_then(|state| Metadata::of(&state.to_json()));
        if let Some(metadata) = metadata.filter(|metadata| metadata.status == "distributing") {
            let mut transfer = WaitingTransfer::default();
            transfer.distribution_id = metadata.distribution_id;
            transfer.doc_id = key.to_string();
            transfer.last_modified = last_modified;
            found.push((transfer, metadata.target_nodes));
        }
    }
    Ok(found)
}
