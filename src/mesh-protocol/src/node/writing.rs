//! A device's local writes.

use automerge::{AutoCommit, AutomergeError, ChangeHash};
use serde_json::{Map, Value};

use super::collections::{SyncMode, split_key};
use super::document::{DocumentError, Form, with_text};
use super::event::Event;
use super::replica::Replica;
use super::{Change, History};
use crate::clock::now_ms;
use crate::tombstone::{Direction, Tombstone};

impl Replica {
    /// Writes a change and queues it for every peer.
    pub(super) fn write(&mut self, change: &Change) -> Result<Vec<ChangeHash>, DocumentError> {
        let heads = match change {
            Change::Put { key, fields } => {
                let form = self.form(key);
                self.replace(key, |old, id| form.written(old, id, fields))?
            }
            Change::PutText { key, text } => {
                let form = self.form(key);
                self.replace(key, |old, _| with_text(form, old, text))?
            }
            Change::DeleteLocally { key } => {
                self.delete_locally(key)?;
                Vec::new()
            }
            Change::SoftDelete { key, reason } => {
                if !self.documents.contains_key(key) {
                    return Err(DocumentError::Missing { key: key.clone() });
                }
                let marks: [(&str, Value); 3] = [
                    ("_deleted", true.into()),
                    ("_deleted_at", now_ms().into()),
                    ("_deleted_reason", reason.as_str().into()),
                ];
                let marks = Map::from_iter(marks.map(|(name, value)| (name.to_owned(), value)));
                let form = self.form(key);
                self.put(key, |old, id| form.marked(old, id, marks))?
            }
            Change::Delete { key, reason } => {
                self.delete(key, reason.clone())?;
                Vec::new()
            }
        };
        self.counts.written += 1;
        Ok(heads)
    }

    fn form(&self, key: &str) -> Form {
        let is_latest_only = self.collections.mode(key) == SyncMode::LatestOnly;
        match self.history {
            History::OneChange if is_latest_only => Form::Rebased,
            _ => self.profile.form(is_latest_only),
        }
    }

    /// Like [`Replica::put`] for a write of the whole content, which may discard the history.
    fn replace(
        &mut self,
        key: &str,
        update: impl FnOnce(&mut AutoCommit, &str) -> Result<AutoCommit, AutomergeError>,
    ) -> Result<Vec<ChangeHash>, DocumentError> {
        match self.history {
            History::Fresh => self.put(key, |_, id| update(&mut AutoCommit::new(), id)),
            History::Default | History::OneChange => self.put(key, update),
        }
    }

    fn delete_locally(&mut self, key: &str) -> Result<(), DocumentError> {
        self.documents.remove(key).ok_or_else(|| DocumentError::Missing { key: key.to_owned() })?;
        for session in self.sessions.values_mut() {
            session.states.remove(key);
        }
        self.peers.forget_document(key);
        self.unsaved.insert(key.to_owned());
        Ok(())
    }

    /// Replaces a document with the result of `update`, which receives the document and its ID.
    fn put(
        &mut self,
        key: &str,
        update: impl FnOnce(&mut AutoCommit, &str) -> Result<AutoCommit, AutomergeError>,
    ) -> Result<Vec<ChangeHash>, DocumentError> {
        let id = match split_key(key) {
            Some((collection, id)) if !collection.is_empty() && !id.is_empty() => id,
            _ => return Err(DocumentError::InvalidKey { key: key.to_owned() }),
        };
        let mut empty = AutoCommit::new();
        let old = match self.documents.get_mut(key) {
            Some(document) => document,
            None if self.tombstones.contains_key(key) && !self.writes_after_tombstone => {
                return Err(DocumentError::Deleted { key: key.to_owned() });
            }
            None => &mut empty,
        };
        let mut new = update(old, id).map_err(|error| DocumentError::Automerge {
            key: key.to_owned(),
            source: Box::new(error),
        })?;
        let heads = new.get_heads();
        self.documents.insert(key.to_owned(), new);
        self.stored(key, true);
        self.propagate(key, None);
        Ok(heads)
    }

    fn delete(&mut self, key: &str, reason: Option<String>) -> Result<(), DocumentError> {
        let missing = || DocumentError::Missing { key: key.to_owned() };
        let (collection, document_id) = split_key(key).ok_or_else(missing)?;
        if !self.documents.contains_key(key) {
            return Err(missing());
        }
        let last = self.tombstones.values().map(|tombstone| tombstone.lamport).max();
        let direction = match collection {
            "cells" | "contact_reports" => Direction::UpOnly,
            "commands" => Direction::DownOnly,
            _ => Direction::Bidirectional,
        };
        let tombstone = Tombstone {
            collection: collection.to_owned(),
            document_id: document_id.to_owned(),
            deleted_at_ms: now_ms(),
            lamport: last.unwrap_or(0).saturating_add(1),
            deleted_by: self.node_name.clone(),
            reason,
            direction,
        };
        // A re-created document still has its previous tombstone.
        self.tombstones.remove(key);
        if self.store_tombstone(tombstone.clone()) {
            self.propagate_tombstone(&tombstone, None);
            self.emit(Event::Deleted(tombstone));
        }
        Ok(())
    }
}
