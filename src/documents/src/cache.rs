//! Remembers the JSON of documents, because decoding a document takes far longer than parsing its JSON. For a document
//! that keeps changing, it also remembers the state, so that a read applies only the new changes.
//!
//! An entry is used only while the head record still names the same event, so it is never stale. Queries and sinks
//! each have an instance, so that neither waits for the other or displaces its entries.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_materialized::{Document as Materialized, State};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::Document;

use crate::Error;
use crate::current::{Content, StoredDocument};

/// An entry's memory besides its key, its JSON and its state.
const ENTRY_BYTES: usize = 128;
/// A formation's entries are dropped when no query has read them for this long.
const IDLE_TIME_MAX: Duration = Duration::from_secs(600);

/// What one instance holds.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    /// Maximum memory of all entries, in bytes. Further documents are decoded by every read.
    pub bytes_max: usize,
    /// A state is kept only while a formation uses less than this percentage of its room.
    state_percent_max: usize,
    /// Maximum size of one document's JSON, and of its state, in bytes. A larger one isn't kept.
    document_bytes_max: usize,
    /// A full cache drops a formation's entries at this age, because some may no longer be needed.
    full_age_max: Duration,
    render: fn(&State) -> Content,
}

/// Queries read many documents that don't change, whose JSON the states must not displace.
const FOR_QUERIES: Settings = Settings {
    bytes_max: 96 << 20,
    state_percent_max: 50,
    document_bytes_max: 256 << 10,
    full_age_max: Duration::from_secs(600),
    render: Content::unwrapped,
};

/// Sinks read a document because it has changed, so they mostly need states.
pub(crate) const FOR_SINKS: Settings = Settings {
    bytes_max: 64 << 20,
    state_percent_max: 100,
    document_bytes_max: 4 << 20,
    full_age_max: Duration::from_secs(60),
    render: Content::of,
};

/// The JSON of recently read documents. The default is the instance for queries.
pub struct ContentCache {
    settings: Settings,
    formations: BTreeMap<(OrgId, AppId), FormationCache>,
    /// The formation that was last given room. The others may have used up theirs since.
    newest: Option<(OrgId, AppId)>,
}

/// The instance that a leader's sinks share. It isn't locked while a document is decoded.
pub struct SinkCache(Mutex<ContentCache>);

/// One formation's entries.
pub(crate) struct FormationCache {
    settings: Settings,
    entries: HashMap<DocumentKey, Entry>,
    bytes: usize,
    /// The memory that the other formations leave.
    bytes_max: usize,
    is_full: bool,
    created_at: Instant,
    used_at: Instant,
}

struct Entry {
    /// With `last_modified`, identifies the document's newest event, even if the formation was re-created.
    sequence: Option<u64>,
    last_modified: u64,
    document_sequence: u64,
    content: Content,
    /// Kept for a document whose history has grown between two reads.
    state: Option<Box<Materialized>>,
}

enum Lookup {
    Current(Content),
    /// With the outdated entry, which has left the cache.
    Missing(Option<Entry>),
}

impl Default for ContentCache {
    fn default() -> Self {
        Self::new(FOR_QUERIES)
    }
}

impl ContentCache {
    fn new(settings: Settings) -> Self {
        Self { settings, formations: BTreeMap::new(), newest: None }
    }

    /// Drops the entries of the formations that nobody queries any more.
    pub fn drop_idle(&mut self) {
        self.formations.retain(|_, one| one.used_at.elapsed() < IDLE_TIME_MAX);
    }

    /// Returns a formation's entries, with the room that [`ContentCache::make_room`] has left them.
    pub(crate) fn of(&mut self, org: &OrgId, app: &AppId) -> &mut FormationCache {
        let id = (org.clone(), app.clone());
        if self.newest.as_ref() != Some(&id) || !self.formations.contains_key(&id) {
            self.make_room(org, app);
        }
        self.formations.get_mut(&id).expect("the formation has been given room")
    }

    /// Gives a formation the room that the others leave. If it has run out, the least recently used one gives way.
    pub(crate) fn make_room(&mut self, org: &OrgId, app: &AppId) {
        let id = (org.clone(), app.clone());
        let now = Instant::now();
        let settings = self.settings;
        let own = self.formations.remove(&id);
        let own =
            own.filter(|own| !own.is_full || own.created_at.elapsed() < settings.full_age_max);
        let oldest = self.formations.iter().min_by_key(|(_, other)| other.used_at);
        if let Some((oldest, _)) = oldest.filter(|_| own.as_ref().is_some_and(|own| own.is_full)) {
            self.formations.remove(&oldest.clone());
        }
        let others: usize = self.formations.values().map(|other| other.bytes).sum();
        let (entries, bytes, created_at) = own.map_or_else(
            || (HashMap::new(), 0, now),
            |own| (own.entries, own.bytes, own.created_at),
        );
        let own = FormationCache {
            settings,
            entries,
            bytes,
            bytes_max: settings.bytes_max.saturating_sub(others),
            is_full: false,
            created_at,
            used_at: now,
        };
        self.formations.insert(id.clone(), own);
        self.newest = Some(id);
    }
}

impl Default for SinkCache {
    fn default() -> Self {
        Self::new(FOR_SINKS)
    }
}

impl SinkCache {
    pub(crate) fn new(settings: Settings) -> Self {
        Self(Mutex::new(ContentCache::new(settings)))
    }

    /// Returns the same as [`StoredDocument::content`].
    ///
    /// # Errors
    /// The rows can't be read, or are corrupt.
    pub fn content(&self, document: StoredDocument<'_>) -> Result<Content, Error> {
        let StoredDocument { org, app, key, head, .. } = document;
        let mut cache = self.lock();
        let settings = cache.settings;
        if cache.of(org, app).is_full {
            cache.make_room(org, app);
        }
        let outdated = match cache.of(org, app).look_up(key, head) {
            Lookup::Current(content) => return Ok(content),
            Lookup::Missing(outdated) => outdated,
        };
        drop(cache);
        let entry = Entry::read(document, outdated, settings)?;
        Ok(self.lock().of(org, app).insert(key, entry))
    }

    /// Drops an organization's entries.
    pub fn forget(&self, org: &OrgId) {
        self.lock().formations.retain(|(owner, _), _| owner != org);
    }

    /// Returns the memory of all entries, in bytes.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        let cache = self.lock();
        let entries = cache.formations.values().flat_map(|formation| &formation.entries);
        entries.map(|(key, entry)| entry.bytes(key)).sum()
    }

    fn lock(&self) -> MutexGuard<'_, ContentCache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FormationCache {
    /// Returns a live document's content.
    pub(crate) fn content(&mut self, document: StoredDocument<'_>) -> Result<Content, Error> {
        match self.look_up(document.key, document.head) {
            Lookup::Current(content) => Ok(content),
            Lookup::Missing(outdated) => {
                let entry = Entry::read(document, outdated, self.settings)?;
                Ok(self.insert(document.key, entry))
            }
        }
    }

    /// Forgets a deleted document.
    pub(crate) fn forget(&mut self, key: &DocumentKey) {
        self.remove(key);
    }

    fn look_up(&mut self, key: &DocumentKey, head: &Document) -> Lookup {
        match self.entries.get(key) {
            Some(entry) if entry.is_of(head) => Lookup::Current(entry.content.clone()),
            Some(_) => Lookup::Missing(self.remove(key)),
            None => Lookup::Missing(None),
        }
    }

    /// Keeps as much of an entry as fits, and returns its content.
    fn insert(&mut self, key: &DocumentKey, mut entry: Entry) -> Content {
        // Another sink may have read the document meanwhile.
        self.remove(key);
        let content = entry.content.clone();
        if content.json.len() > self.settings.document_bytes_max {
            return content;
        }
        if self.bytes >= self.bytes_max * self.settings.state_percent_max / 100 {
            entry.state = None;
        }
        let bytes = entry.bytes(key);
        if self.bytes + bytes > self.bytes_max {
            self.is_full = true;
        } else {
            self.bytes += bytes;
            self.entries.insert(key.clone(), entry);
        }
        content
    }

    fn remove(&mut self, key: &DocumentKey) -> Option<Entry> {
        self.entries.remove(key).inspect(|entry| self.bytes -= entry.bytes(key))
    }
}

impl Entry {
    fn read(
        document: StoredDocument<'_>,
        outdated: Option<Self>,
        settings: Settings,
    ) -> Result<Self, Error> {
        let head = document.head;
        // The state of a document whose history is replaced with each change would never be used.
        let continued = outdated.filter(|entry| entry.document_sequence >= head.base_sequence);
        let is_growing = continued.is_some();
        let advanced = match continued {
            Some(Self { state: Some(state), document_sequence, .. }) => {
                document.advance(*state, document_sequence)?
            }
            _ => None,
        };
        let state = advanced.map_or_else(|| document.load(), Ok)?;
        let content = (settings.render)(&state);
        let state = match state {
            State::Materialized(mut state) if is_growing => {
                state.drop_detached();
                (state.memory_bytes() <= settings.document_bytes_max).then(|| Box::new(state))
            }
            State::Materialized(_) | State::Automerge(_) => None,
        };
        Ok(Self {
            sequence: head.sequence,
            last_modified: head.last_modified,
            document_sequence: head.document_sequence,
            content,
            state,
        })
    }

    fn is_of(&self, head: &Document) -> bool {
        self.sequence == head.sequence
            && self.last_modified == head.last_modified
            && self.document_sequence == head.document_sequence
    }

    fn bytes(&self, key: &DocumentKey) -> usize {
        let state_bytes = self.state.as_ref().map_or(0, |state| state.memory_bytes());
        ENTRY_BYTES + key.as_str().len() + self.content.json.len() + state_bytes
    }
}
