//! Reads a formation's documents as JSON, at the present or at a time in the past.

use std::collections::BTreeMap;
use std::sync::Arc;

use peat_gateway_api_types::ObservedVersion;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::internal::restore_state;
use peat_gateway_state::record::{Document, PastVersion};
use peat_gateway_state::{ReadError, Reader, query};
use serde_json::value::RawValue;

use super::cache::{ContentCache, FormationCache};
use super::{Fields, position};

/// What a document was at some time.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Version {
    /// Unix time in ms at which the gateway observed it.
    pub modified: u64,
    /// The document sequence of the event that produced it.
    pub document_sequence: u64,
    /// The device that sent it.
    pub sender: Option<PublicKey>,
    /// Its JSON; `None` if the document didn't exist, or was deleted.
    pub json: Option<Arc<str>>,
}

impl From<PastVersion> for Version {
    fn from(past: PastVersion) -> Self {
        let unwrapped = past.is_wrapped.then(|| value_wrapper::unwrap_content(&past.content));
        let json = unwrapped.flatten().or_else(|| String::from_utf8(past.content).ok());
        Self {
            modified: past.from,
            document_sequence: past.document_sequence,
            sender: past.sender,
            json: json.filter(|text| !text.is_empty()).map(Into::into),
        }
    }
}

/// One formation in one view of the state.
pub struct Source<'s> {
    pub(super) reader: &'s dyn Reader,
    pub(super) formation: (&'s OrgId, &'s AppId),
    pub(super) cache: &'s mut FormationCache,
    /// The documents whose kept versions are being erased.
    erasing: Vec<DocumentKey>,
    /// The periods of which restores have lost all versions.
    lost: Vec<(u64, u64)>,
    names: BTreeMap<PublicKey, Vec<String>>,
}

impl<'s> Source<'s> {
    /// Starts reading a formation.
    ///
    /// # Errors
    /// The state can't be read, as for all other methods.
    pub fn new(
        reader: &'s dyn Reader,
        formation: (&'s OrgId, &'s AppId),
        cache: &'s mut ContentCache,
    ) -> Result<Self, ReadError> {
        let erasures = query::erasures(reader, formation.0)?.into_iter();
        let erasing =
            erasures.filter(|one| one.app_id == *formation.1).map(|one| one.document).collect();
        let lost = restore_state(reader)?.lost;
        Ok(Self {
            reader,
            formation,
            cache: cache.of(formation),
            erasing,
            lost,
            names: BTreeMap::new(),
        })
    }

    /// Returns a document's head record.
    pub fn head(&self, key: &DocumentKey) -> Result<Option<Document>, ReadError> {
        query::document(self.reader, self.formation.0, self.formation.1, key)
    }

    /// Returns a document at a Unix time in ms, or at the present; `None` if that wasn't kept or can't be decoded.
    pub fn version(
        &mut self,
        (key, head): (&DocumentKey, &Document),
        at: Option<u64>,
    ) -> Result<Option<Version>, ReadError> {
        if at.is_some_and(|at| self.lost.iter().any(|(from, to)| *from < at && at < *to)) {
            return Ok(None);
        }
        if let Some(at) = at.filter(|at| *at < head.last_modified) {
            let past = query::past_version_at(self.reader, self.formation, key, at)?;
            return Ok(past.filter(|_| !self.erasing.contains(key)).map(Version::from));
        }
        let mut version = Self::without_content(head);
        if head.deleted {
            self.cache.forget(key);
            return Ok(Some(version));
        }
        version.json = self.cache.json(self.reader, self.formation, (key, head))?;
        Ok(version.json.is_some().then_some(version))
    }

    pub(super) fn without_content(head: &Document) -> Version {
        let Document { last_modified: modified, document_sequence, holder: sender, .. } = *head;
        Version { modified, document_sequence, sender, json: None }
    }

    /// Visits the kept versions of a document that were observed by `until`, newest first, while `visit` returns `true`.
    /// `before` is the position of the last version that the caller has seen, which `visit` also receives.
    pub fn scan_past(
        &self,
        key: &DocumentKey,
        before: Option<(u64, u64)>,
        until: u64,
        mut visit: impl FnMut((u64, u64), Version) -> bool,
    ) -> Result<(), ReadError> {
        if self.erasing.contains(key) {
            return Ok(());
        }
        // The first version that was superseded after `until` is the last that can have been observed by then.
        let last = query::past_version_after(self.reader, self.formation, key, until)?;
        let end = last
            .map(|last| (last.until, last.document_sequence + 1))
            .into_iter()
            .chain(before)
            .min();
        query::scan_past_versions(self.reader, self.formation, key, end, &mut |past| {
            // The first row only says that the document didn't exist yet.
            past.from == 0
                || past.from > until
                || visit((past.until, past.document_sequence), past.into())
        })
    }

    /// Describes a version as the API returns it.
    pub fn describe(
        &mut self,
        key: &DocumentKey,
        version: &Version,
        fields: &Fields,
    ) -> Result<ObservedVersion, ReadError> {
        let mut row = ObservedVersion::default();
        (row.doc_id, row.last_modified) = (key.to_string(), version.modified);
        row.received_from = self.names_of(version.sender)?.last().cloned();
        let Some(json) = &version.json else { return Ok(row) };
        row.position = serde_json::from_str(json).ok().as_ref().and_then(position::find);
        let content =
            serde_json::from_str::<&RawValue>(json).map(|content| fields.project(content));
        row.content = content.and_then(RawValue::from_string).unwrap_or_default();
        Ok(row)
    }

    /// Returns a device's endpoint ID, followed by its node ID if it has one.
    pub(super) fn names_of(&mut self, device: Option<PublicKey>) -> Result<&[String], ReadError> {
        let Some(device) = device else { return Ok(&[]) };
        if !self.names.contains_key(&device) {
            let name =
                query::device_name(self.reader, self.formation.0, self.formation.1, &device)?;
            self.names.insert(device, vec![device.to_string(), name]);
        }
        Ok(self.names.get(&device).map_or(&[], Vec::as_slice))
    }
}
