//! A device's documents and tombstones. Each document has one writer, whose writes have ascending numbers.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use automerge::transaction::Transactable as _;
use automerge::{ActorId, Automerge, AutomergeError, ROOT};
use bytes::Bytes;
use negentropy::{Id, Negentropy, NegentropyStorageVector};
use peat_gateway_mesh::negentropy::item_id;
use peat_gateway_mesh::tombstone::Tombstone;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use sha2::{Digest as _, Sha256};

/// A version of a document.
#[derive(Clone)]
pub(in crate::tests::simulation) struct Version {
    /// The number of the latest write.
    pub number: u64,
    pub document: Automerge,
    saved: OnceCell<Bytes>,
}

impl Version {
    /// Writes on top of `history`, with a new actor as in peat-mesh. A new document has about 250 bytes, plus padding.
    pub(super) fn write(history: Option<Automerge>, number: u64, padding_bytes: usize) -> Self {
        let is_new = history.is_none();
        let mut document = history.unwrap_or_default();
        let digest = Sha256::digest(number.to_be_bytes());
        document.set_actor(ActorId::from(&digest[..16]));
        let written = document.transact::<_, _, AutomergeError>(|transaction| {
            if is_new {
                transaction.put(ROOT, "note", hex::encode(digest))?;
            }
            if is_new && padding_bytes > 0 {
                // Random bytes keep their size when the document is compressed.
                let mut padding = vec![0; padding_bytes];
                SplitMix64::seed_from_u64(number).fill_bytes(&mut padding);
                transaction.put(ROOT, "padding", padding)?;
            }
            transaction.put(ROOT, "number", number)
        });
        written.unwrap();
        Self { number, document, saved: OnceCell::new() }
    }

    pub(super) fn saved(&self) -> Bytes {
        self.saved.get_or_init(|| self.document.save().into()).clone()
    }
}

/// The result of a reconciliation request.
pub(super) enum Reconciled {
    /// A fingerprint differs, so the device describes its documents and sends none.
    Response(Bytes),
    /// The keys that the request lacks.
    Keys(Vec<String>),
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) documents: BTreeMap<String, Version>,
    /// Their Lamport times are the numbers of the deletions.
    pub(super) tombstones: BTreeMap<String, Tombstone>,
}

impl Store {
    /// Returns the number of a document's latest write or deletion; 0 if there is none.
    pub(super) fn number(&self, key: &str) -> u64 {
        let deleted = self.tombstones.get(key).map(|tombstone| tombstone.lamport);
        let written = self.documents.get(key).map(|version| version.number);
        deleted.or(written).unwrap_or(0)
    }

    /// Handles a request like `handle_negentropy_init`: as the initiator, with every item stamped with `second`.
    pub(super) fn reconcile(&self, request: &[u8], second: u64) -> Reconciled {
        let id = |key: &String| Id::from_byte_array(item_id(key));
        let keys = BTreeMap::from_iter(self.documents.keys().map(|key| (id(key), key)));
        let mut storage = NegentropyStorageVector::new();
        for id in keys.keys() {
            storage.insert(second, *id).unwrap();
        }
        storage.seal().unwrap();
        let mut session = Negentropy::owned(storage, 0).unwrap();
        session.set_initiator();
        let mut lacking = Vec::new();
        match session.reconcile_with_ids(request, &mut lacking, &mut Vec::new()).unwrap() {
            Some(response) => Reconciled::Response(response.into()),
            None => {
                lacking.sort_unstable();
                Reconciled::Keys(lacking.iter().map(|id| keys[id].clone()).collect())
            }
        }
    }
}
