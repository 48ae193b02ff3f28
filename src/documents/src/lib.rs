//! Reads a stored document: its content at any retained version, its history, its fields, and the versions that devices
//! disagree on. [`query`] finds documents by their content. The caller authorizes the read, and provides a consistent view of the state.

mod cache;
mod change_index;
mod current;
mod error;
mod fields;
mod history;
mod listing;
mod observed;
mod pace;
mod past;
mod pending_versions;
pub mod query;
mod read_ahead;
mod replay;
#[cfg(test)]
mod tests;
mod time_field;
mod timeline;
mod timing;
mod versions;

use automerge::{ChangeHash, ReadDoc};
use peat_gateway_api_types::DocumentView;
use peat_gateway_api_types::query::Clock;
use peat_gateway_materialized::State;
use peat_gateway_state::Reader;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::{DocumentContent, collection_policies, document_base};
use peat_gateway_state::record::Document;
use serde_json::value::RawValue;

pub use cache::SinkCache;
pub use current::{Content, StoredDocument};
pub use error::Error;
pub use history::ChangePage;
use observed::Version;
use pace::{Pace, UNPACED};
use past::Then;
pub use read_ahead::ReadAhead;
pub use time_field::reported_time;
use timing::Timing;

/// The representation of a document's content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    /// If peat-protocol or peat-node stores the document as JSON text in one field, that JSON.
    #[default]
    Said,
    /// The document as it is stored in the mesh.
    Stored,
}

/// Options for reading a document.
#[derive(Debug, Default)]
pub struct ReadOptions {
    /// The form of the content and of the fields.
    pub form: Form,
    /// The heads of an earlier version, or empty for the latest.
    pub heads: Vec<ChangeHash>,
    /// Whether to also list the fields.
    pub with_fields: bool,
}

/// What is known about a document at a time in the past.
#[derive(Debug)]
#[non_exhaustive]
pub enum AsOf {
    /// It had this version.
    Known(Box<DocumentView>),
    /// It didn't exist yet.
    Absent,
    /// Neither its stored history nor its collection's policy has kept the version.
    NotKept,
}

/// A document that was loaded for one request.
pub struct LoadedDocument<'r> {
    reader: &'r dyn Reader,
    org: OrgId,
    app: AppId,
    key: DocumentKey,
    record: Document,
    /// Empty if the document is deleted, unless the deletion has kept its history.
    state: State,
    /// The number of changes that retention has removed from the start of the history.
    trimmed_changes: usize,
    pace: Pace<'r>,
}

impl<'r> LoadedDocument<'r> {
    /// Builds the document's current state from its stored content.
    ///
    /// # Errors
    /// The stored rows are unreadable.
    pub fn new(
        reader: &'r dyn Reader,
        formation: (OrgId, AppId),
        key: DocumentKey,
        stored: DocumentContent,
    ) -> Result<Self, Error> {
        let (org, app) = formation;
        let changes = stored.changes.iter().map(|change| change.bytes.as_slice());
        let state = State::load(&stored.base, changes).map_err(Error::internal)?;
        let record = stored.document;
        let mut trimmed_changes = 0;
        if record.is_trimmed() {
            let base = document_base(reader, &org, &app, &key)?;
            trimmed_changes = timeline::changes_before(&base)?;
        }
        Ok(Self { reader, org, app, key, record, state, trimmed_changes, pace: UNPACED })
    }

    /// Returns the content of the latest or an earlier version, with the document's metadata.
    ///
    /// # Errors
    /// The version isn't in the retained history, or is too far from a checkpoint.
    pub fn view(&self, options: &ReadOptions) -> Result<DocumentView, Error> {
        let versions = self.versions()?;
        let (earlier, trace) = match &self.state {
            _ if options.heads.is_empty() => (None, None),
            State::Automerge(document) => {
                let fork = document.fork_at(&options.heads);
                let fork = fork.map_err(|_| self.unknown_version(&options.heads))?;
                (Some(State::Automerge(Box::new(fork))), None)
            }
            State::Materialized(_) => {
                let trace = self.trace(&options.heads, options.with_fields)?;
                (Some(State::Materialized(trace.end()?)), Some(trace))
            }
        };
        let heads =
            earlier.as_ref().map_or_else(|| texts(&self.record.heads), |old| texts(old.heads()));
        let Document { document_sequence, last_modified, bytes, .. } = self.record;
        let deleted = self.record.deleted && earlier.is_none();
        let version = earlier.as_ref().unwrap_or(&self.state);
        let content = match options.form {
            _ if deleted => "null".to_owned(),
            Form::Said => version.unwrapped_text(),
            Form::Stored => version.to_json().to_string(),
        };
        let content = RawValue::from_string(content).map_err(Error::internal)?;
        let list = || {
            if deleted {
                Ok(Default::default())
            } else {
                fields::list(self, version, trace, options.form)
            }
        };
        let (fields, fields_cut) = options.with_fields.then(list).transpose()?.unzip();
        let doc_id = self.key.to_string();
        let policies = collection_policies(self.reader, &self.org, &self.app)?;
        let device_time =
            timing::device_time(&policies, &self.key, &Version::of_head(&self.record));
        Ok(DocumentView {
            doc_id,
            heads,
            document_sequence,
            last_modified,
            device_time: device_time.filter(|_| options.heads.is_empty()),
            deleted,
            bytes,
            changes: self.change_count() as u64,
            history_from: (self.trimmed_changes > 0).then_some(self.trimmed_changes as u64 + 1),
            content,
            diverged: versions.is_some(),
            versions,
            fields,
            fields_cut,
        })
    }

    /// Returns the version that was current at a Unix time in ms, which has no heads unless it still is.
    ///
    /// # Errors
    /// As for [`LoadedDocument::view`].
    pub fn view_at(&self, at: u64, clock: Clock) -> Result<AsOf, Error> {
        let mut view = self.view(&ReadOptions::default())?;
        let past = past::Past::new(self.reader, (&self.org, &self.app))?;
        let policies = collection_policies(self.reader, &self.org, &self.app)?;
        let timing = Timing::new(clock, &policies, &self.key, &self.record);
        let version = match past.version_at(&self.key, &self.record, at, timing, self.pace)? {
            Then::Current => return Ok(AsOf::Known(view.into())),
            Then::Superseded(version) if version.modified == 0 => return Ok(AsOf::Absent),
            Then::Superseded(version) => version,
            Then::Unknown => return Ok(AsOf::NotKept),
        };
        let json = version.json.as_deref().unwrap_or("null");
        view.content = RawValue::from_string(json.to_owned()).map_err(Error::internal)?;
        view.last_modified = version.modified;
        view.device_time = timing::device_time(&policies, &self.key, &version);
        view.document_sequence = version.document_sequence;
        view.deleted = version.json.is_none();
        view.bytes = json.len() as u64;
        view.heads = Vec::new();
        view.diverged = false;
        view.versions = None;
        Ok(AsOf::Known(view.into()))
    }

    /// Returns the number of changes in the whole history, including trimmed ones.
    fn change_count(&self) -> usize {
        let count = match &self.state {
            State::Automerge(document) => document.stats().num_changes,
            State::Materialized(document) => document.change_count(),
        };
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    fn unknown_version(&self, heads: &[ChangeHash]) -> Error {
        match self.trimmed_changes {
            0 => Error::UnknownVersion(texts(heads).join(",")),
            trimmed => Error::TrimmedVersion(trimmed),
        }
    }
}

fn texts(hashes: impl IntoIterator<Item: ToString>) -> Vec<String> {
    hashes.into_iter().map(|hash| hash.to_string()).collect()
}
