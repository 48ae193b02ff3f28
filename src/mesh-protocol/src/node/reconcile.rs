//! Handles a reconciliation request as peat-mesh does, with the same library.

use std::collections::HashMap;

use ::negentropy::{Id, Negentropy, NegentropyStorageVector};

use super::replica::Replica;
use crate::clock::now_ms;
use crate::frame::Frame;
use crate::negentropy::{self, item_id};

/// What a device sends in return for a request.
#[derive(Debug)]
pub(super) enum Reconciled {
    /// A fingerprint differs, so the device describes its own items and sends no document.
    Response(Frame),
    /// The keys of the documents that the peer lacks. If there are none, the device sends nothing.
    Documents(Vec<String>),
}

impl Replica {
    /// Compares a request with the device's documents. Returns `None` if it is malformed.
    pub(super) fn reconcile(&mut self, request: &Frame) -> Option<Reconciled> {
        // The library allocates for as many IDs as a message declares.
        if let Err(error) = negentropy::decode(&request.payload) {
            self.malformed(&request.key, &error);
            return None;
        }
        let reconciled = reconcile(self.documents.keys(), &request.payload);
        reconciled.inspect_err(|error| self.malformed(&request.key, error)).ok()
    }
}

fn reconcile<'a>(
    keys: impl Iterator<Item = &'a String>,
    request: &[u8],
) -> Result<Reconciled, ::negentropy::Error> {
    let keys: HashMap<Id, &String> =
        keys.map(|key| (Id::from_byte_array(item_id(key)), key)).collect();
    let mut storage = NegentropyStorageVector::new();
    let second = now_ms() / 1000;
    keys.keys().try_for_each(|id| storage.insert(second, *id))?;
    storage.seal()?;
    let mut session = Negentropy::owned(storage, 0)?;
    session.set_initiator();
    let mut lacking = Vec::new();
    Ok(match session.reconcile_with_ids(request, &mut lacking, &mut Vec::new())? {
        Some(response) => Reconciled::Response(negentropy::response(response.into())),
        None => Reconciled::Documents(lacking.iter().map(|id| keys[id].clone()).collect()),
    })
}
