//! Remembers the JSON of the documents that queries have read, because decoding a document takes far longer than
//! parsing its JSON. An entry is used only while the head record still names the same event, so it is never stale.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use automerge::Change;
use peat_gateway_materialized::{Document as Materialized, State, changes_of};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::Document;
use peat_gateway_state::{ReadError, Reader, Space, keys, query};

/// Maximum memory of all entries, in bytes. Further documents are decoded by every query.
const CACHE_BYTES_MAX: usize = 96 << 20;
/// An entry's memory besides its key, its JSON and its state.
const ENTRY_BYTES: usize = 128;
/// A document with more stored bytes than this is neither cached nor materialized from its first change.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
/// A formation's entries are dropped when no query has read them for this long.
const IDLE_TIME_MAX: Duration = Duration::from_secs(600);
/// A full cache drops a formation's entries at this age, because some may be of documents that no longer exist.
const FULL_AGE_MAX: Duration = Duration::from_secs(600);

/// The JSON of recently queried documents.
#[derive(Default)]
pub struct ContentCache {
    formations: BTreeMap<(OrgId, AppId), FormationCache>,
    /// The formation that was last given room. The others may have used up theirs since.
    newest: Option<(OrgId, AppId)>,
}

/// One formation's entries.
pub(super) struct FormationCache {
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
    json: Arc<str>,
    /// Kept for a document that has changed between two queries, so that the next one applies only the new changes.
    state: Option<Box<Materialized>>,
    bytes: usize,
}

impl ContentCache {
    /// Drops the entries of the formations that nobody queries any more.
    pub fn drop_idle(&mut self) {
        self.formations.retain(|_, one| one.used_at.elapsed() < IDLE_TIME_MAX);
    }

    /// Returns a formation's entries, with the room that [`ContentCache::make_room`] has left them.
    pub(super) fn of(&mut self, org: &OrgId, app: &AppId) -> &mut FormationCache {
        let id = (org.clone(), app.clone());
        if self.newest.as_ref() != Some(&id) || !self.formations.contains_key(&id) {
            self.make_room(org, app);
        }
        self.formations.get_mut(&id).expect("the formation has been given room")
    }

    /// Gives a formation the room that the others leave. If it has run out, the least recently used one gives way.
    pub(super) fn make_room(&mut self, org: &OrgId, app: &AppId) {
        let id = (org.clone(), app.clone());
        let now = Instant::now();
        let own = self.formations.remove(&id);
        let own = own.filter(|own| !own.is_full || own.created_at.elapsed() < FULL_AGE_MAX);
        let oldest = self.formations.iter().min_by_key(|(_, other)| other.used_at);
        if let Some((oldest, _)) = oldest.filter(|_| own.as_ref().is_some_and(|own| own.is_full)) {
            self.formations.remove(&oldest.clone());
        }
        let others: usize = self.formations.values().map(|other| other.bytes).sum();
        let (entries, bytes, created_at) = own.map_or_else(
            || (HashMap::new(), 0, now),
            |own| (own.entries, own.bytes, own.created_at),
        );
        let bytes_max = CACHE_BYTES_MAX.saturating_sub(others);
        let own =
            FormationCache { entries, bytes, bytes_max, is_full: false, created_at, used_at: now };
        self.formations.insert(id.clone(), own);
        self.newest = Some(id);
    }
}

impl FormationCache {
    /// Returns a live document's JSON; `None` if it can't be decoded.
    pub(super) fn json(
        &mut self,
        reader: &dyn Reader,
        org: &OrgId,
        app: &AppId,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<Option<Arc<str>>, ReadError> {
        let is_current = |entry: &&Entry| {
            entry.sequence == head.sequence
                && entry.last_modified == head.last_modified
                && entry.document_sequence == head.document_sequence
        };
        if let Some(entry) = self.entries.get(key).filter(is_current) {
            return Ok(Some(entry.json.clone()));
        }
        let outdated = self.remove(key);
        let is_changing = outdated.is_some();
        let advanced = match outdated {
            Some(Entry { state: Some(state), document_sequence, .. })
                if document_sequence >= head.base_sequence =>
            {
                advance(reader, org, app, key, head, *state, document_sequence)?
            }
            _ => None,
        };
        let state = match advanced {
            None => load(reader, org, app, key, head)?,
            advanced => advanced,
        };
        let Some(state) = state else { return Ok(None) };
        let json = Arc::<str>::from(state.unwrapped_text());
        let state = match state {
            // States may take only half of the room, so that they don't displace the JSON of other documents.
            State::Materialized(state) if is_changing && self.bytes < self.bytes_max / 2 => {
                Some(Box::new(state))
            }
            State::Materialized(_) | State::Automerge(_) => None,
        };
        let state = state.filter(|state| state.memory_bytes() <= DOCUMENT_BYTES_MAX);
        let state_bytes = state.as_ref().map_or(0, |state| state.memory_bytes());
        let bytes = ENTRY_BYTES + key.as_str().len() + json.len() + state_bytes;
        if self.bytes + bytes > self.bytes_max {
            self.is_full = true;
        } else if json.len() <= DOCUMENT_BYTES_MAX {
            self.bytes += bytes;
            let entry = Entry {
                sequence: head.sequence,
                last_modified: head.last_modified,
                document_sequence: head.document_sequence,
                json: json.clone(),
                state,
                bytes,
            };
            self.entries.insert(key.clone(), entry);
        }
        Ok(Some(json))
    }

    /// Forgets a deleted document.
    pub(super) fn forget(&mut self, key: &DocumentKey) {
        self.remove(key);
    }

    fn remove(&mut self, key: &DocumentKey) -> Option<Entry> {
        self.entries.remove(key).inspect(|entry| self.bytes -= entry.bytes)
    }
}

/// Applies the events after `through` to a state. Returns `None` unless that results in the document's heads.
fn advance(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
    mut state: Materialized,
    through: u64,
) -> Result<Option<State>, ReadError> {
    // Loading starts from the checkpoint, so it is then the shorter way.
    if head.checkpoint.is_some_and(|checkpoint| checkpoint.through > through) {
        return Ok(None);
    }
    let mut is_applied = true;
    query::scan_changes(reader, (org, app), key, through + 1, &mut |_, row| {
        let apply = |change: Change| state.apply(&change).is_ok();
        is_applied = changes_of(&row.bytes).is_ok_and(|changes| changes.into_iter().all(apply));
        is_applied
    })?;
    Ok(Some(State::Materialized(state)).filter(|state| is_applied && has_heads(state, head)))
}

/// Decodes a document. Most are a single row, so this avoids the range scans of [`query::document_state`].
fn load(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: &DocumentKey,
    head: &Document,
) -> Result<Option<State>, ReadError> {
    let (base, through) = match (head.checkpoint, head.base_parts) {
        (Some(checkpoint), _) => {
            (query::document_checkpoint(reader, org, app, key)?, checkpoint.through)
        }
        (None, 0) => (Vec::new(), head.base_sequence),
        (None, 1) => {
            let row = reader.get(Space::DocumentBase, &keys::document_base(org, app, key, 0))?;
            (row.unwrap_or_default(), head.base_sequence)
        }
        (None, _) => (query::document_base(reader, org, app, key)?, head.base_sequence),
    };
    let mut rows = Vec::new();
    if head.changes > 0 {
        query::scan_changes(reader, (org, app), key, through + 1, &mut |_, row| {
            rows.push(row.bytes);
            true
        })?;
    }
    let changes = || rows.iter().map(Vec::as_slice);
    // Materializing is several times faster than Automerge, but a long text takes far more memory.
    let materialize = || Materialized::load(&base, changes()).ok().map(State::Materialized);
    let quick = (head.bytes <= DOCUMENT_BYTES_MAX as u64).then(materialize).flatten();
    Ok(quick.filter(|state| has_heads(state, head)).or_else(|| State::load(&base, changes()).ok()))
}

fn has_heads(state: &State, head: &Document) -> bool {
    state.heads().iter().map(|hash| hash.0).eq(head.heads.iter().map(|hash| hash.0))
}
