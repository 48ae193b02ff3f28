//! CRLs that an administrator imports from files, and their transfer between nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::sha256;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::{ChunkReader, CrlStore, Import};
use crate::Error;
use crate::certificate::crl::{Crl, Parser};
use crate::certificate::crl_error::CrlError;
use crate::certificate::x509::ParsedCertificate;

/// How long a new index is kept without a reference, which covers the time until its import is committed.
const UNREFERENCED_LIFE: Duration = Duration::from_secs(60);
/// Size of the chunks in which another node copies an index.
const CHUNK_BYTES: u64 = 512 << 10;

/// A reference to an imported CRL. It is stored with the provider, so every node knows which CRLs it must have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ImportedCrl {
    /// The checksum of the index, in hex.
    pub id: String,
    /// The subject of the CA that signed the CRL.
    pub issuer: String,
    /// A hash of the CA's subject and key.
    pub issuer_id: String,
    /// A hash of the issuing distribution point, if the CRL covers only some of the CA's certificates.
    pub scope_id: Option<String>,
    /// The CRL's `thisUpdate` as Unix time in ms.
    pub this_update_ms: u64,
    /// The size of the index.
    pub index_bytes: u64,
}

impl ImportedCrl {
    /// Maximum number of imported CRLs per provider. More are rejected.
    pub const MAX: usize = 128;

    fn of(list: &Crl) -> Self {
        let hash = |scope: &String| hex::encode(sha256::digest(scope));
        Self {
            id: list.id.clone(),
            issuer: list.issuer.fields.subject.to_string(),
            issuer_id: list.issuer.ca_id(),
            scope_id: list.header.scope.as_ref().map(hash),
            this_update_ms: list.header.this_update_ms,
            index_bytes: list.blob.length(),
        }
    }

    /// Whether both CRLs cover the same certificates, so that the newer replaces the older.
    pub fn has_scope_of(&self, other: &Self) -> bool {
        (&self.issuer_id, &self.scope_id) == (&other.issuer_id, &other.scope_id)
    }
}

impl CrlStore {
    /// Verifies and stores all CRLs in a file.
    pub(in crate::certificate) async fn import(
        self: Arc<Self>,
        chunks: mpsc::Receiver<Vec<u8>>,
        signers: Arc<[ParsedCertificate]>,
        now_ms: u64,
    ) -> Result<Vec<ImportedCrl>, Error> {
        let permit = self.budget.imports.clone().try_acquire_owned().map_err(|_| {
            Error::Unavailable("other CRL imports are in progress; try again later".to_owned())
        })?;
        let read = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mut lists = Vec::new();
            let mut parser = Parser::new(ChunkReader::new(chunks))?;
            while lists.is_empty() || parser.has_more()? {
                if lists.len() == ImportedCrl::MAX {
                    return Err(CrlError::TooMany { count_max: ImportedCrl::MAX });
                }
                let head = parser.head()?;
                let list = parser.finish(&head, &signers, self.new_blob()?, None)?;
                if list.dated(()).is_ahead_of(now_ms) {
                    return Err(CrlError::FutureDated);
                }
                lists.push(list);
            }
            let kept = lists.into_iter().map(|list| self.keep(list)).collect::<io::Result<_>>();
            kept.map_err(CrlError::NotStored)
        });
        let imported = read.await.map_err(|error| Error::Unavailable(error.to_string()))?;
        imported.map_err(|error| match error {
            CrlError::NotStored(error) => {
                Error::Unavailable(format!("this node failed to store the CRL: {error}"))
            }
            invalid => Error::Rejected(invalid.to_string()),
        })
    }

    fn keep(&self, mut list: Crl) -> io::Result<ImportedCrl> {
        let reference = ImportedCrl::of(&list);
        {
            let mut state = self.state();
            list.blob.keep_as(&file_name(&list.id))?;
            state.imported.insert(list.id.clone(), Import::new(Arc::new(list)));
        }
        self.sync_directory().map(|()| reference)
    }

    pub(in crate::certificate) fn imported(&self, id: &str) -> Option<Arc<Crl>> {
        self.state().imported.get(id).map(|import| import.list.clone())
    }

    /// Whether this node has the index of an imported CRL.
    pub fn has_imported(&self, id: &str) -> bool {
        self.imported(id).is_some()
    }

    /// Returns the IDs of the indexes that aren't among `wanted`, except for those of imports in progress.
    pub fn unreferenced(&self, wanted: &[ImportedCrl]) -> Vec<String> {
        let state = self.state();
        let old = state
            .imported
            .iter()
            .filter(|(_, import)| import.added_at.elapsed() > UNREFERENCED_LIFE);
        old.map(|(id, _)| id.clone()).filter(|id| wanted.iter().all(|one| one.id != *id)).collect()
    }

    /// Deletes the indexes that [`CrlStore::unreferenced`] returns.
    pub fn delete_unreferenced(&self, wanted: &[ImportedCrl]) {
        for id in self.unreferenced(wanted) {
            let mut state = self.state();
            // The same CRL may have just been imported again.
            if state
                .imported
                .get(&id)
                .is_some_and(|import| import.added_at.elapsed() > UNREFERENCED_LIFE)
            {
                state.imported.remove(&id);
                self.delete_file(&file_name(&id));
            }
        }
    }

    /// Returns the next chunk of an imported CRL's index, for another node. Blocks.
    pub fn read_index(&self, id: &str, offset: u64) -> Option<Vec<u8>> {
        let list = self.imported(id)?;
        let mut chunk = vec![0; list.blob.length().checked_sub(offset)?.min(CHUNK_BYTES) as usize];
        list.blob.read_at(&mut chunk, offset).ok().map(|()| chunk)
    }

    /// Stores an index that is copied from another node.
    ///
    /// # Errors
    /// The chunks aren't the index with this ID, or it can't be stored.
    pub async fn write_index(
        self: Arc<Self>,
        id: String,
        mut chunks: mpsc::Receiver<Vec<u8>>,
    ) -> io::Result<()> {
        let write = tokio::task::spawn_blocking(move || {
            let mut blob = self.new_blob().map_err(io::Error::other)?;
            while let Some(chunk) = chunks.blocking_recv() {
                blob.append(&chunk)?;
            }
            blob.sync()?;
            let list = Crl::open(blob).ok().filter(|list| list.id == id);
            self.keep(list.ok_or_else(|| io::Error::other("the copy is corrupt"))?).map(drop)
        });
        write.await?
    }
}

fn file_name(id: &str) -> String {
    format!("{id}.idx")
}
