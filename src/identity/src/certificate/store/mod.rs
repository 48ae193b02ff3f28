//! One provider's revocation data on this node. It outlives changes to the provider, and restarts.
//!
//! | File | Contents |
//! |---|---|
//! | `url-HASH.idx` | The index of the newest CRL from a URL |
//! | `ID.idx` | The index of an imported CRL |
//! | `ledger.json` | The [`Ledger`] |

mod download;
mod import;
mod ledger;

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Cursor, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

pub(super) use download::{Downloader, SourceState};
pub use import::ImportedCrl;
pub use ledger::Ledger;
pub(super) use ledger::PERMANENT;
use peat_gateway_crypto::sha256;
use tokio::sync::mpsc;

use self::download::Source;
use super::crl::{Blob, Crl, CrlBudget};
use super::crl_error::CrlError;
use super::x509::ParsedCertificate;

const LEDGER_FILE: &str = "ledger.json";
/// The budget of a store without a directory.
const MEMORY_BYTES_MAX: u64 = 64 << 20;

/// The CRLs and the remembered revocations of one provider.
pub struct CrlStore {
    /// `None` if everything is kept in memory.
    directory: Option<PathBuf>,
    budget: Arc<CrlBudget>,
    state: Mutex<State>,
    /// Keeps an older ledger from overwriting a newer one.
    saving: Mutex<()>,
}

#[derive(Default)]
struct State {
    sources: HashMap<String, Source>,
    /// Imported CRLs by ID.
    imported: HashMap<String, Import>,
    ledger: Ledger,
    ledger_hash: Option<String>,
    is_ledger_unsaved: bool,
}

/// An imported CRL whose index this node has.
struct Import {
    list: Arc<Crl>,
    added_at: Instant,
}

impl Import {
    fn new(list: Arc<Crl>) -> Self {
        Self { list, added_at: Instant::now() }
    }
}

impl CrlStore {
    /// Creates a store that keeps up to 64 MiB of indexes in memory.
    pub fn in_memory() -> Self {
        Self::new(None, CrlBudget::new(MEMORY_BYTES_MAX, None))
    }

    fn new(directory: Option<PathBuf>, budget: Arc<CrlBudget>) -> Self {
        Self { directory, budget, state: Mutex::default(), saving: Mutex::default() }
    }

    /// Opens the store in `directory`, which is created when it is first needed. Corrupt indexes are deleted, so
    /// that they are fetched again. Blocks. Only one store may use a directory.
    ///
    /// # Errors
    /// The directory or the ledger can't be read.
    pub fn open(directory: PathBuf, budget: Arc<CrlBudget>) -> io::Result<Self> {
        let files = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            files => files?.collect::<io::Result<_>>()?,
        };
        let store = Self::new(Some(directory), budget);
        for path in files.iter().map(fs::DirEntry::path) {
            if path.ends_with(LEDGER_FILE) {
                let ledger = serde_json::from_slice(&fs::read(&path)?).map_err(|error| {
                    io::Error::other(format!("{LEDGER_FILE} is corrupt ({error}): delete it"))
                });
                store.state().ledger = ledger?;
            } else if path.extension().is_some_and(|extension| extension == "idx") {
                store.load(&path)?;
            } else if path.extension().is_some_and(|extension| extension == "tmp") {
                fs::remove_file(path)?;
            }
        }
        Ok(store)
    }

    fn load(&self, path: &Path) -> io::Result<()> {
        match Crl::open(Blob::open(path, self.budget.clone())?).map(Arc::new) {
            Ok(list) => match list.header.url.clone() {
                Some(url) => drop(self.state().sources.insert(url, Source::holding(list))),
                None => drop(self.state().imported.insert(list.id.clone(), Import::new(list))),
            },
            Err(error) => {
                tracing::warn!(path = %path.display(), error = error.to_string(), "deleting an unreadable CRL index");
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Stops all downloads and releases all CRLs, so that the directory can be deleted.
    pub fn close(&self) {
        *self.state() = State::default();
    }

    /// Returns a hash that is equal on nodes whose ledgers are equal.
    pub fn ledger_hash(&self) -> String {
        let State { ledger, ledger_hash, .. } = &mut *self.state();
        let hash = || hex::encode(sha256::digest(serde_json::to_vec(ledger).unwrap_or_default()));
        ledger_hash.get_or_insert_with(hash).clone()
    }

    /// Returns a copy of the ledger.
    pub fn ledger(&self) -> Ledger {
        self.state().ledger.clone()
    }

    /// Adds entries to the ledger and saves it. If saving fails, the next call tries again.
    pub async fn merge(self: &Arc<Self>, entries: Ledger, now_ms: u64) {
        {
            let mut state = self.state();
            if state.ledger.merge(entries, now_ms) {
                state.ledger_hash = None;
                state.is_ledger_unsaved = true;
            }
            if !state.is_ledger_unsaved {
                return;
            }
        }
        let store = self.clone();
        let saved = tokio::task::spawn_blocking(move || store.save_ledger()).await;
        if let Err(error) = saved.map_err(io::Error::other).flatten() {
            self.state().is_ledger_unsaved = true;
            tracing::warn!(%error, "failed to save the list of revoked certificates; retrying");
        }
    }

    fn save_ledger(&self) -> io::Result<()> {
        let _saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        self.state().is_ledger_unsaved = false;
        let Some(directory) = &self.directory else { return Ok(()) };
        fs::create_dir_all(directory)?;
        let temporary = directory.join("ledger.tmp");
        let mut file = File::create(&temporary)?;
        file.write_all(&serde_json::to_vec(&self.ledger())?)?;
        file.sync_all()?;
        fs::rename(temporary, directory.join(LEDGER_FILE))?;
        self.sync_directory()
    }

    /// Returns [`PERMANENT`] for a certificate that was seen revoked, or the time of the newest report of a hold.
    pub(super) fn revoked_as_of(
        &self,
        certificate: &ParsedCertificate,
        issuer: &ParsedCertificate,
    ) -> Option<u64> {
        self.state().ledger.revoked_as_of(certificate, issuer)
    }

    fn new_blob(&self) -> Result<Blob, CrlError> {
        Blob::create(self.directory.as_deref(), self.budget.clone()).map_err(CrlError::NotStored)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.directory.as_ref().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
    }

    fn delete_file(&self, name: &str) {
        if let Some(directory) = &self.directory {
            // A file that remains is loaded at the next start, and deleted again.
            drop(fs::remove_file(directory.join(name)));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads chunks from a channel, on a thread that may block.
struct ChunkReader {
    chunks: mpsc::Receiver<Vec<u8>>,
    current: Cursor<Vec<u8>>,
}

impl ChunkReader {
    fn new(chunks: mpsc::Receiver<Vec<u8>>) -> Self {
        Self { chunks, current: Cursor::default() }
    }
}

impl Read for ChunkReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.current.read(into)?;
            if length > 0 || into.is_empty() {
                return Ok(length);
            }
            let Some(chunk) = self.chunks.blocking_recv() else { return Ok(0) };
            self.current = Cursor::new(chunk);
        }
    }
}
