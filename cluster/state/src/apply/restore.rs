//! Restore: the rows of one cluster become the initial state of another.
//!
//! ```text
//!   rows of the old cluster ──convert, one by one──► rows ──Restoration::step, until done──► new cluster
//!     a snapshot, or a             counters,                  cursors and certificates, page by page;
//!     surviving disk               documents                  then settings, origin and the audit entry
//! ```
//!
//! The old cluster's writes after the backup are lost, but sinks may have received their events and clients
//! may have seen their indexes, so those numbers must never be reused, not even by another restore of the same
//! backup. The log index, every epoch and revision, every organization's `sequence` and every document's
//! `document_sequence` therefore continue from the time of the restore in microseconds, which no cluster outruns.
//! Journal rows keep their sequences, under which they may already have been delivered. Idempotency records are kept,
//! because the backup contains their effects. The seal domain is kept, so that secrets decrypt with the same key.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::audit::{self, NewEntry};
use super::overlay::Overlay;
use super::work::Entry;
use crate::codec::{self, take_text};
use crate::command::Actor;
use crate::ids::{Hash32, OrgId};
use crate::keys;
use crate::query;
use crate::query::recovery::recovery_destinations;
use crate::query::restore::{expected_log, is_held, predecessors, restore_state};
use crate::record::raise::raised_at_least;
use crate::record::recovery::{ExpectedLog, RestoreState};
use crate::record::{
    ApiToken, AuditAction, Certificate, ClusterKey, ClusterOrigin, Cursor, Directory, Document,
    EnrollmentToken, OrganizationCounters,
};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::{LINEAGE_FROM, RECOVERY_LOG_FROM};

pub use crate::record::raise::RAISE;

/// The highest time that a restore continues from, whatever its clock says. JSON numbers are exact up to 2⁵³.
const TIME_BASED_MAX: u64 = 8_000_000_000_000_000;
/// Number of cursors or certificates processed per step.
const ROWS_PER_STEP: usize = 1_024;
/// Maximum number of lost periods that are remembered. Beyond it, the two oldest become one.
const LOST_PERIODS_MAX: usize = 16;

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
    /// Whether replaying the recovery log releases the new cluster, without an operator.
    pub is_released: bool,
}

/// Returns the value of a log index or sequence after a restore whose clock is behind it.
///
/// Returns `None` on overflow, which takes eighteen billion restores.
pub fn raised(number: u64) -> Option<u64> {
    number.checked_add(RAISE)
}

fn raised_to(number: u64, floor: u64) -> Option<u64> {
    if floor >= raised_at_least(number) { Some(floor) } else { raised(number) }
}

/// Like [`Restoration::convert`], but always adds [`RAISE`], so two restores of one backup continue from the same
/// numbers. If `ends_tokens` is set, enrollment tokens are revoked and API tokens are expired
/// until they are rotated.
///
/// # Errors
/// The row can't be decoded as its key space's record type.
pub fn raise(space: Space, value: &[u8], ends_tokens: bool) -> Result<Cow<'_, [u8]>, ReadError> {
    convert(space, value, ends_tokens, 0)
}

fn convert(
    space: Space,
    value: &[u8],
    ends_tokens: bool,
    floor: u64,
) -> Result<Cow<'_, [u8]>, ReadError> {
    let corrupt = |error: codec::DecodeError| query::corrupt(space, error);
    let next = |number| {
        raised_to(number, floor)
            .ok_or_else(|| query::corrupt(space, "a sequence number would overflow"))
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
            token.secret.until = token.stamp.changed_at;
            token.previous = None;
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
    /// The key of the last cursor that was processed.
    last_cursor: Vec<u8>,
    /// The key of the last certificate that was processed.
    last_certificate: Vec<u8>,
    /// Each organization's last sequence in the old cluster.
    heads: BTreeMap<OrgId, u64>,
}

impl Restoration {
    /// Starts a restoration that has seen no rows yet.
    pub fn new(facts: Facts) -> Self {
        Self {
            facts,
            last_cursor: Vec::new(),
            last_certificate: Vec::new(),
            heads: BTreeMap::new(),
        }
    }

    fn floor(&self) -> u64 {
        self.facts.time_ms.saturating_mul(1000).min(TIME_BASED_MAX)
    }

    /// The log index of the new cluster's initial state. All of its entries have higher indexes.
    pub fn index(&self) -> u64 {
        raised_to(self.facts.from_index, self.floor()).unwrap_or(u64::MAX)
    }

    /// Converts a row of the old cluster. Every row must be converted, in any order, before the first step.
    ///
    /// # Errors
    /// The row can't be decoded as its key space's record type.
    pub fn convert<'v>(
        &mut self,
        space: Space,
        key: &[u8],
        value: &'v [u8],
    ) -> Result<Cow<'v, [u8]>, ReadError> {
        if space == Space::OrganizationCounters {
            let counters: OrganizationCounters = query::decode(space, value)?;
            self.heads.extend(keys::organization_id(key).map(|org| (org, counters.journal_last)));
        }
        convert(
            space,
            value,
            self.facts.backup.is_some_and(|backup| !backup.keeps_tokens),
            self.floor(),
        )
    }

    /// Returns an organization's last sequence in the old cluster, given the one in the new cluster.
    fn head(&self, org: &OrgId, last: u64) -> u64 {
        self.heads.get(org).copied().unwrap_or_else(|| last.saturating_sub(RAISE))
    }

    /// Runs the next step on an overlay over the current rows, and returns whether more steps are
    /// left. Write the overlay's changes before the next call.
    ///
    /// # Errors
    /// The rows can't be read.
    pub fn step(&mut self, overlay: &mut Overlay<'_>) -> Result<bool, ReadError> {
        if self.raise_cursors(overlay)? || self.mark_unconfirmed(overlay)? {
            return Ok(true);
        }
        self.finish(overlay)?;
        Ok(false)
    }

    /// Moves fully caught-up cursors to the raised end of the journal. Lagging cursors skip the gap when
    /// they reach it.
    fn raise_cursors(&mut self, overlay: &mut Overlay<'_>) -> Result<bool, ReadError> {
        let page = next_page::<Cursor>(overlay, Space::Cursor, &mut self.last_cursor)?;
        let more = page.len() == ROWS_PER_STEP;
        for (key, mut cursor) in page {
            let (org, _) = take_text(&key).ok_or_else(|| ReadError::Decode {
                space: Space::Cursor.name(),
                reason: "its key has no organization ID".to_owned(),
            })?;
            let org = OrgId::from_trusted(org);
            let last = query::counters(overlay, &org)?.journal_last;
            if cursor.acknowledged >= self.head(&org, last) {
                cursor.acknowledged = last;
                cursor.ahead.clear();
                overlay.put_record(Space::Cursor, key, &cursor)?;
            }
        }
        Ok(more)
    }

    /// Records which secret each certified key was entitled to. Any of them may have been revoked after the backup.
    fn mark_unconfirmed(&mut self, overlay: &mut Overlay<'_>) -> Result<bool, ReadError> {
        if self.facts.backup.is_none() || super::version::current(overlay)? < RECOVERY_LOG_FROM {
            return Ok(false);
        }
        let page =
            next_page::<Certificate>(overlay, Space::Certificate, &mut self.last_certificate)?;
        for (_, certificate) in page.iter().filter(|(_, one)| one.revoked_at.is_none()) {
            let Certificate { org_id, app_id, subject, .. } = certificate;
            let rotation = query::rotation(overlay, org_id, app_id)?;
            let entitled =
                if rotation.outdates(certificate) { 0 } else { rotation.secret_generation };
            overlay.put_new(
                Space::Peer,
                keys::recovery::unconfirmed(org_id, app_id, subject),
                codec::encode(&entitled),
            )?;
        }
        Ok(page.len() == ROWS_PER_STEP)
    }

    /// Records what the new cluster has to catch up on, and returns whether it is held.
    fn record_state(&self, overlay: &mut Overlay<'_>, lost: (u64, u64)) -> Result<bool, ReadError> {
        let mut state = restore_state(overlay)?;
        // A surviving disk changes nothing about the hold of an earlier restore.
        let mut is_held = is_held(overlay)?;
        if super::version::current(overlay)? >= LINEAGE_FROM {
            let (as_of, _) = lost;
            let cluster_id = self.facts.from_cluster;
            state.add_predecessor(predecessors(overlay)?, cluster_id);
            if is_held || state.awaits_log {
                state.expected_log = expected_log(overlay)?;
            } else {
                state.expected_log = Some(ExpectedLog { cluster_id, as_of });
                // A surviving disk may have been cut off while the others accepted writes.
                state.awaits_log = !recovery_destinations(overlay)?.is_empty();
            }
        }
        if let Some(backup) = self.facts.backup {
            state.lost.push(lost);
            if state.lost.len() > LOST_PERIODS_MAX {
                let (from, _) = state.lost.remove(0);
                state.lost.iter_mut().take(1).for_each(|next| next.0 = from);
            }
            state = RestoreState {
                index: self.index(),
                // Even a cluster that kept no log at the time of the backup may have revoked something later.
                awaits_log: true,
                checks_rotations: false,
                replayed_to: None,
                releases: backup.is_released,
                ..state
            };
            is_held = true;
        }
        state.floor = raised_to(state.floor, self.floor()).unwrap_or(u64::MAX);
        overlay.put_record(Space::Cluster, keys::OwnedRow::RestoreState.key(None), &state)?;
        Ok(is_held)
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
        self.record_heads(overlay)?;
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
            is_held: Some(self.record_state(overlay, (as_of, now))?),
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

    /// Records where each organization's sequence stood, by which a sink recognizes what the old cluster wrote later.
    fn record_heads(&self, overlay: &mut Overlay<'_>) -> Result<(), ReadError> {
        for organization in query::organizations(overlay, None, usize::MAX)? {
            let org = &organization.org_id;
            let head = self.head(org, query::counters(overlay, org)?.journal_last);
            overlay.put_record(
                Space::Cluster,
                keys::OwnedRow::RestoredHead.key(Some(org)),
                &head,
            )?;
        }
        Ok(())
    }
}

/// Returns the next rows of a key space, and advances `after` past them.
fn next_page<T: for<'b> minicbor::Decode<'b, ()>>(
    overlay: &Overlay<'_>,
    space: Space,
    after: &mut Vec<u8>,
) -> Result<Vec<(Vec<u8>, T)>, ReadError> {
    let mut page = Vec::new();
    query::scan_records(
        overlay,
        space,
        &keys::after(keys::full_range(), after),
        false,
        &mut |key, row| {
            page.push((key.to_vec(), row));
            page.len() < ROWS_PER_STEP
        },
    )?;
    if let Some((last, _)) = page.last() {
        after.clone_from(last);
    }
    Ok(page)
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
