//! Restore: the rows of one cluster become the initial state of another.
//!
//! ```text
//!   rows of the old cluster ──raise, one by one──► rows ──Restoration::step, until done──► new cluster
//!     a snapshot, or a             counters,                cursors, page by page; then settings,
//!     surviving disk               documents                origin and the audit entry
//! ```
//!
//! The old cluster's writes after the backup are lost, but sinks may have received their events and clients
//! may have seen their indexes, so those numbers must never be reused. The log index, every epoch and
//! revision, every organization's `sequence` and every document's `document_sequence` therefore continue
//! [`RAISE`] higher. Journal rows keep their sequences, under which they may already have been delivered.
//! Idempotency records are kept, because the backup contains their effects. The seal domain is kept, so
//! that secrets decrypt with the same key.

use std::borrow::Cow;

use super::audit::{self, NewEntry};
use super::overlay::Overlay;
use super::work::Entry;
use crate::codec::{self, take_text};
use crate::command::Actor;
use crate::ids::{Hash32, OrgId};
use crate::keys;
use crate::query;
use crate::record::{
    ApiToken, AuditAction, ClusterKey, ClusterOrigin, Cursor, Directory, Document, EnrollmentToken,
    OrganizationCounters,
};
use crate::space::{ReadError, Reader, Space};

/// The amount that a restore adds to the log index and all sequences. It exceeds what a cluster writes
/// between a backup and its loss.
pub const RAISE: u64 = 1_000_000_000;
/// Number of cursors processed per step.
const CURSORS_PER_STEP: usize = 1_024;

/// The new cluster's identity and origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// The new cluster's ID.
    pub cluster_id: [u8; 16],
    /// The old cluster's ID.
    pub from_cluster: [u8; 16],
    /// The last log index of the old cluster that the state includes.
    pub from_index: u64,
    /// Hash of the old cluster's state at that entry.
    pub from_state_hash: Hash32,
    /// The source of the state, for the audit log: `snapshot <file>` or `disk of node <id>`.
    pub source: String,
    /// The operator recorded in the restore's audit entry.
    pub actor: Actor,
    /// Unix time in ms by the clock of the restoring machine.
    pub time_ms: u64,
    /// Term of the new cluster's first position.
    pub term: u64,
    /// Set if the state comes from a backup, which may be outdated; `None` for the latest existing state.
    pub backup: Option<Backup>,
}

impl Facts {
    /// Returns the origin of the state as the audit log records it.
    pub(super) fn describe(&self) -> String {
        let from: String = self.from_cluster.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("cluster/{from} at index {} by {}", self.from_index, self.source)
    }
}

/// Options for restoring a backup, which does not reflect later revocations, token uses or closed
/// formations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    /// Whether enrollment tokens stay valid. A token that was exhausted after the backup would admit devices
    /// again.
    pub keeps_tokens: bool,
    /// Whether the new cluster starts delivering and observing meshes without an operator releasing it.
    pub is_released: bool,
}

/// Returns the value of a log index or sequence after a restore.
///
/// Returns `None` on overflow, which takes eighteen billion restores.
pub fn raised(number: u64) -> Option<u64> {
    number.checked_add(RAISE)
}

/// Converts a row of the old cluster. Every row must be converted, in any order, before the first
/// [`Restoration::step`]. If `ends_tokens` is set, enrollment tokens are revoked and API tokens are expired
/// until they are rotated.
///
/// # Errors
/// The row can't be decoded as its key space's record type.
pub fn raise(space: Space, value: &[u8], ends_tokens: bool) -> Result<Cow<'_, [u8]>, ReadError> {
    let corrupt = |error: codec::DecodeError| query::corrupt(space, error);
    let next = |number| {
        raised(number).ok_or_else(|| query::corrupt(space, "a sequence number would overflow"))
    };
    Ok(Cow::Owned(match space {
        Space::OrganizationCounters => {
            let mut counters: OrganizationCounters = codec::decode_exact(value).map_err(corrupt)?;
            let last = next(counters.journal_last)?;
            if counters.journal_trimmed == counters.journal_last {
                counters.journal_trimmed = last;
            }
            counters.journal_last = last;
            codec::encode(&counters)
        }
        Space::Document => {
            let mut document: Document = codec::decode_exact(value).map_err(corrupt)?;
            document.document_sequence = next(document.document_sequence)?;
            codec::encode(&document)
        }
        Space::EnrollmentToken if ends_tokens => {
            let token: EnrollmentToken = codec::decode_exact(value).map_err(corrupt)?;
            codec::encode(&EnrollmentToken { revoked: true, ..token })
        }
        Space::ApiToken if ends_tokens => {
            let mut token: ApiToken = codec::decode_exact(value).map_err(corrupt)?;
            (token.secret.until, token.previous) = (token.stamp.changed_at, None);
            codec::encode(&token)
        }
        Space::Directory if ends_tokens => {
            let mut directory: Directory = codec::decode_exact(value).map_err(corrupt)?;
            directory.secret.until = directory.stamp.changed_at;
            codec::encode(&directory)
        }
        _ => return Ok(Cow::Borrowed(value)),
    }))
}

/// The work that remains after all rows are converted. It runs in steps to bound memory use.
#[derive(Debug)]
pub struct Restoration {
    facts: Facts,
    /// The key of the last cursor processed.
    after: Vec<u8>,
}

impl Restoration {
    /// Starts a restoration that has seen no rows yet.
    pub fn new(facts: Facts) -> Self {
        Self { facts, after: Vec::new() }
    }

    /// The log index of the new cluster's initial state. All of its entries have higher indexes.
    pub fn index(&self) -> u64 {
        raised(self.facts.from_index).unwrap_or(u64::MAX)
    }

    /// Runs the next step on an overlay over the current rows, and returns whether more steps are
    /// left. Write the overlay's changes before the next call.
    ///
    /// # Errors
    /// The rows can't be read.
    pub fn step(&mut self, overlay: &mut Overlay<'_>) -> Result<bool, ReadError> {
        if self.raise_cursors(overlay)? {
            return Ok(true);
        }
        self.finish(overlay)?;
        Ok(false)
    }

    /// Moves fully caught-up cursors to the raised end of the journal. Lagging cursors skip the gap when
    /// they reach it.
    fn raise_cursors(&mut self, overlay: &mut Overlay<'_>) -> Result<bool, ReadError> {
        let (start, end) = keys::after(keys::full_range(), &self.after);
        let mut page: Vec<(Vec<u8>, Cursor)> = Vec::new();
        query::scan_records(overlay, Space::Cursor, &(start, end), false, &mut |key, cursor| {
            page.push((key.to_vec(), cursor));
            page.len() < CURSORS_PER_STEP
        })?;
        let more = page.len() == CURSORS_PER_STEP;
        if let Some((last, _)) = page.last() {
            self.after.clone_from(last);
        }
        for (key, mut cursor) in page {
            let (org, _) = take_text(&key).ok_or_else(|| ReadError::Decode {
                space: Space::Cursor.name(),
                reason: "its key has no organization ID".to_owned(),
            })?;
            let last = query::counters(overlay, &OrgId::from_trusted(org))?.journal_last;
            if raised(cursor.acknowledged).is_some_and(|acknowledged| acknowledged >= last) {
                cursor.acknowledged = last;
                cursor.ahead.clear();
                overlay.put_record(Space::Cursor, key, &cursor)?;
            }
        }
        Ok(more)
    }

    fn finish(&self, overlay: &mut Overlay<'_>) -> Result<(), ReadError> {
        let facts = &self.facts;
        if let Some(mut settings) = query::settings(overlay)? {
            settings.cluster_id = facts.cluster_id;
            let key = keys::cluster(ClusterKey::Settings);
            overlay.put_record(Space::Cluster, key, &settings)?;
        }
        // The old cluster's nodes are not members of the new one, whose nodes report their own keys.
        overlay.delete_range(Space::NodeKeys, &keys::full_range(), &|_| true)?;
        // A session may have been revoked, or an approval used, after the snapshot was saved.
        for space in [Space::Session, Space::SessionSecret, Space::Approval] {
            overlay.delete_range(space, &keys::full_range(), &|_| true)?;
        }
        record_heads(overlay)?;
        let as_of = query::clock(overlay)?.now;
        let now = as_of.max(facts.time_ms);
        let before = query::origin(overlay)?;
        let origin = ClusterOrigin {
            cluster_id: facts.from_cluster,
            index: facts.from_index,
            state_hash: facts.from_state_hash,
            generation: before.map_or(0, |origin| origin.generation).saturating_add(1),
            restored_at: now,
            as_of: Some(as_of),
            is_held: Some(facts.backup.is_some_and(|backup| !backup.is_released)),
        };
        overlay.put_record(Space::Cluster, keys::cluster(ClusterKey::Origin), &origin)?;
        let entry = Entry { index: self.index(), term: facts.term, now, stamp: facts.time_ms };
        let target = facts.describe();
        let new = NewEntry {
            actor: &facts.actor,
            action: AuditAction::RestoreCluster,
            target: &target,
            result: "done",
            count: 1,
        };
        audit::append(overlay, &entry, None, new)
    }
}

/// Records where each organization's sequence stood, by which a sink recognizes what the old cluster wrote later.
fn record_heads(overlay: &mut Overlay<'_>) -> Result<(), ReadError> {
    let mut heads = Vec::new();
    let mut keep = |key: &[u8], counters: OrganizationCounters| {
        let head = counters.journal_last.saturating_sub(RAISE);
        heads.extend(keys::organization_id(key).map(|org| (org, head)));
        true
    };
    query::scan_records(
        overlay,
        Space::OrganizationCounters,
        &keys::full_range(),
        false,
        &mut keep,
    )?;
    for (org, head) in heads {
        if query::has_organization(overlay, &org)? {
            overlay.put_record(
                Space::Cluster,
                keys::OwnedRow::RestoredHead.key(Some(&org)),
                &head,
            )?;
        }
    }
    Ok(())
}

/// A callback that receives a row's key space, key and value.
pub type Visit<'v, E> = dyn FnMut(Space, &[u8], &[u8]) -> Result<(), E> + 'v;

/// Visits every row of a state in the order that a store expects: by column family, then by key.
///
/// # Errors
/// The rows can't be read, or `visit` returned an error.
pub fn each_row<E: From<ReadError>>(
    reader: &dyn Reader,
    visit: &mut Visit<'_, E>,
) -> Result<(), E> {
    // Greater than every key: text never contains 0xff, and a number has at most eight such bytes.
    let end = [0xff; 16];
    for family in crate::space::Family::ALL {
        for space in Space::ALL.iter().copied().filter(|space| space.family() == family) {
            let mut failed = None;
            reader.scan(space, &[], &end, false, &mut |key, value| {
                failed = visit(space, key, value).err();
                failed.is_none()
            })?;
            if let Some(error) = failed {
                return Err(error);
            }
        }
    }
    Ok(())
}
