//! Reads a formation's documents as JSON, at the present or at a time in the past.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::ObservedVersion;
use peat_gateway_api_types::query::AsOfQuery;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::record::{CollectionPolicies, Document};
use peat_gateway_state::{ReadError, Reader, keys, query};
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;

use super::filter::Candidate;
use super::turn::{Turn, YieldPoint, replay_pace};
use super::{Fields, position};
use crate::Error;
use crate::cache::ContentCache;
use crate::current::StoredDocument;
use crate::listing::{VersionRange, Versions};
use crate::observed::Version;
use crate::past::{Past, Then};
use crate::read_ahead::ReadAhead;
use crate::timing::{self, Timing};

/// One formation in one view of the state.
pub struct Source<'s> {
    pub(super) reader: &'s dyn Reader,
    ahead: ReadAhead<'s>,
    pub(super) formation: (&'s OrgId, &'s AppId),
    turn: RefCell<&'s mut dyn Turn>,
    pub(super) policies: CollectionPolicies,
    past: Past<'s>,
    /// The documents that have been erased since the view was taken.
    pub(super) erased: BTreeSet<DocumentKey>,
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
        Self::in_turns(reader, formation, cache)
    }

    /// Like [`Source::new`], for a query that shares the cache. Any later call may wait for another turn.
    pub fn in_turns(
        reader: &'s dyn Reader,
        formation: (&'s OrgId, &'s AppId),
        turn: &'s mut dyn Turn,
    ) -> Result<Self, ReadError> {
        let (org, app) = formation;
        turn.cache().make_room(org, app);
        Ok(Self {
            reader,
            ahead: ReadAhead::new(reader, keys::formation_range(org, app).1),
            formation,
            turn: RefCell::new(turn),
            policies: query::collection_policies(reader, org, app)?,
            past: Past::new(reader, formation)?,
            erased: BTreeSet::new(),
            names: BTreeMap::new(),
        })
    }

    /// Leaves out the documents that have been erased since the view was taken.
    pub fn omit_erased(&mut self, erased: BTreeSet<DocumentKey>) {
        self.erased = erased;
    }

    /// Returns a document's head record.
    pub fn head(&self, key: &DocumentKey) -> Result<Option<Document>, ReadError> {
        query::document(self.reader, self.formation.0, self.formation.1, key)
    }

    /// Like [`Source::head`], for a caller that reads documents in key order.
    pub(super) fn next_head(&self, key: &DocumentKey) -> Result<Option<Document>, ReadError> {
        query::document(&self.ahead, self.formation.0, self.formation.1, key)
    }

    /// Returns a document at a time, or at the present; `None` if that wasn't kept or can't be decoded.
    pub(crate) fn version_as_of(
        &mut self,
        key: &DocumentKey,
        head: &Document,
        as_of: AsOfQuery,
    ) -> Result<Option<Version>, ReadError> {
        let Some(at) = as_of.at else { return self.version(key, head) };
        let timing = Timing::new(as_of.clock.unwrap_or_default(), &self.policies, key, head);
        let then = self.past.version_at(key, head, at, timing, &replay_pace(&self.turn));
        match then {
            Ok(Then::Current) => self.version(key, head),
            Ok(Then::Superseded(version)) => Ok(Some(version)),
            Err(Error::Read(error)) => Err(error),
            // A history that can't be replayed doesn't fail a whole query.
            Ok(Then::Unknown) | Err(_) => Ok(None),
        }
    }

    /// Returns a document's current version; `None` if it can't be decoded.
    pub fn version(
        &mut self,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<Option<Version>, ReadError> {
        let (org, app) = self.formation;
        let cache = self.turn.get_mut().cache().of(org, app);
        let mut version = Version::of_head(head);
        if head.deleted {
            cache.forget(key);
            return Ok(Some(version));
        }
        let reader = self.ahead.for_document(head);
        match cache.content(StoredDocument { reader, org, app, key, head }) {
            Ok(content) => version.json = Some(content.json),
            Err(Error::Read(error)) => return Err(error),
            Err(_) => return Ok(None),
        }
        Ok(Some(version))
    }

    /// Returns the number of a document's top-level fields; `None` if it is gone or can't be decoded.
    pub fn key_count(&mut self, key: &DocumentKey) -> Result<Option<u64>, ReadError> {
        self.turn.get_mut().yield_if_due(YieldPoint::BetweenRows);
        let Some(head) = self.next_head(key)? else { return Ok(None) };
        let Some(version) = self.version(key, &head)? else { return Ok(None) };
        let json = version.json.as_deref().unwrap_or_default();
        let fields = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(json);
        Ok(Some(fields.map_or(0, |fields| fields.len() as u64)))
    }

    /// Returns a page of a document's versions, and those that were read ahead.
    pub fn versions(
        &mut self,
        key: &DocumentKey,
        head: &Document,
        range: VersionRange,
    ) -> Result<Versions, ReadError> {
        let timing = Timing::new(range.clock, &self.policies, key, head);
        let mut versions = self.past.list(key, head, range, timing, &replay_pace(&self.turn))?;
        versions.replace(head.document_sequence, || self.version(key, head))?;
        Ok(versions)
    }

    /// Describes a version as the API returns it.
    pub fn describe(
        &mut self,
        key: &DocumentKey,
        version: &Version,
        fields: &Fields,
    ) -> Result<ObservedVersion, ReadError> {
        // A page is bounded, so it is finished even if nobody waits for it.
        self.turn.get_mut().yield_if_due(YieldPoint::BetweenRows);
        let mut row = ObservedVersion::default();
        row.doc_id = key.to_string();
        row.document_sequence = version.document_sequence;
        row.last_modified = version.modified;
        row.device_time = timing::device_time(&self.policies, key, version);
        let content = version.json.as_deref().and_then(|json| serde_json::from_str(json).ok());
        row.position = content.and_then(|content| position::find(&content, self.policies.of(key)));
        let sender = self.names_of(version.sender)?;
        row.received_from = sender.last().cloned();
        let Some(json) = &version.json else { return Ok(row) };
        let document = Candidate::of_version(key, version, sender, &Value::Null);
        let content = serde_json::from_str::<&RawValue>(json)
            .map(|content| fields.project(content, &document));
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
