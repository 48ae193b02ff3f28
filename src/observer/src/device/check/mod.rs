//! A check: one pass that brings the gateway up to date with all of a device's documents. (ADR 0061)
//!
//! ```text
//!  summary ──► fingerprints differ ──► compare slices ──► missing documents ───► pages, back to back
//!     └──────► fingerprints equal ───────────┴──────────► stored documents ────► pages, in the background
//! ```
//!
//! Fingerprints find new documents for a few bytes each. Nothing compares versions, so finding missed updates takes a
//! list of every stored document. A check has one request in flight at a time, and resumes after a reconnect. A device
//! on a local network, or one that doesn't support ranges, is asked for the whole list instead. A check of keys only ends
//! before the pages.

mod index;
mod inventory;
mod messages;
mod responses;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Instant;

use peat_gateway_mesh::frame::Frame;
use peat_gateway_mesh::negentropy::{self, ItemId, item_id, position};
use peat_gateway_state::ids::DocumentKey;

use crate::memory::MemoryBudget;
pub(crate) use index::Index;
use inventory::{Inventory, Status};
use messages::Clock;
pub(crate) use messages::Response;
use survey::{SLICE_DOCUMENTS, Survey};

/// The number of documents from which a device describes a range by fingerprints instead of IDs.
const MANY_DOCUMENTS: usize = 32;
/// What comparing costs: the ID of each document in the response, and a slice's range per second in the request.
const ID_BYTES: u64 = 32;
const RANGE_BYTES: u64 = 28;
/// Maximum number of ranges in a request, which then has less than 1 MiB.
const RANGES_MAX: usize = 4096;
/// So few updates among the listed documents say nothing about the others.
const STRAY_UPDATES_MAX: u64 = 2;

/// The statuses that are fetched as fast as the link allows, and those that get only a share of it.
const FOREGROUND: [Status; 2] = [Status::Interrupted, Status::Missing];
const BACKGROUND: [Status; 2] = [Status::Critical, Status::Unchecked];

/// Returns a document's place in the order of IDs.
pub(crate) fn position_of(document: &DocumentKey) -> u64 {
    position(&item_id(document.as_str()))
}

/// What the next request may cost.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// `None` if there is no limit.
    pub page_bytes: Option<u64>,
    /// The expected cost of a document that is up to date, and of one that isn't.
    pub entry_bytes: u64,
    pub document_bytes: u64,
    /// Whether there is time left for background work.
    pub may_use_background: bool,
}

/// A request to send.
pub(super) struct NextRequest {
    pub frame: Frame,
    pub is_background: bool,
    /// Its expected cost.
    pub bytes: u64,
}

/// How documents can be selected on the device.
enum Addressing {
    /// Only a summary can tell.
    Unknown,
    /// By omitting the others of these few.
    Ids(Vec<ItemId>),
    /// By range.
    Ranges(Clock),
    /// Not at all. The device has at least this many documents.
    WholeList(usize),
}

enum Request {
    Summary,
    Comparison {
        seconds: Range<u64>,
        slices: Vec<Range<u64>>,
    },
    /// `wanted` holds the positions that haven't arrived yet.
    Page {
        seconds: Option<Range<u64>>,
        wanted: BTreeSet<u64>,
        has_begun: bool,
    },
    WholeList {
        documents_min: usize,
    },
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The device sent nothing, and isn't known to have any document.
    Empty,
    /// The device sent documents.
    Listed,
    /// The device has documents that were requested, and sent none.
    Withheld,
    /// The device doesn't compare fingerprints.
    Unsupported,
}

/// The progress of a check that only finds out which documents the device has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeysOnly {
    /// It waits for the summary, and has the digest of the previous one.
    Started(Option<u64>),
    /// The summary equals the previous one.
    Unchanged,
    /// It is another, and has this digest.
    Changed(Option<u64>),
}

/// The progress of one check.
pub(super) struct Check {
    inventory: Inventory,
    survey: Survey,
    addressing: Addressing,
    request: Option<(Request, Instant)>,
    /// Whether the check covers all documents, instead of only those given to [`Check::refetch`].
    pub(super) is_full: bool,
    pub(super) keys_only: Option<KeysOnly>,
    /// Whether a partial check must find out if the device still has its documents.
    is_in_doubt: bool,
    /// Whether the device's IDs have been compared since the check began or was restarted.
    has_summary: bool,
    /// Whether a comparison has ended since the last summary or background page.
    has_compared: bool,
    misses: u32,
    /// How many stored documents have been listed, and how many of those had been updated.
    sampled: u64,
    updated: u64,
    /// How many listed changes are probed, since the check began or was restarted.
    pub(super) probed: usize,
}

impl Check {
    /// Creates a partial check without documents.
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            inventory: Inventory::new(budget),
            survey: Survey::default(),
            addressing: Addressing::Unknown,
            request: None,
            is_full: false,
            keys_only: None,
            is_in_doubt: false,
            has_summary: false,
            has_compared: false,
            misses: 0,
            sampled: 0,
            updated: 0,
            probed: 0,
        }
    }

    /// Makes this a full check that distrusts all earlier reports, and abandons its request. The documents that it
    /// hasn't reached yet still come first.
    pub(super) fn restart(&mut self) {
        self.inventory.replace_all(Status::Current, Status::Stale);
        self.is_full = true;
        self.has_summary = false;
        self.request = None;
        self.addressing = Addressing::Unknown;
        self.misses = 0;
        self.probed = 0;
    }

    /// Makes a new check one that fetches nothing, unless the device can only be asked for its whole list.
    pub(super) fn start_keys_only(&mut self, digest: Option<u64>) {
        self.restart();
        self.keys_only = Some(KeysOnly::Started(digest));
    }

    pub(super) fn is_keys_only(&self) -> bool {
        self.keys_only.is_some()
    }

    /// Makes the next request one for the whole list, which has at least `documents_min` entries.
    pub(super) fn use_whole_list(&mut self, documents_min: usize) {
        self.addressing = Addressing::WholeList(documents_min.min(MANY_DOCUMENTS));
    }

    /// Adds a document to fetch, in the foreground if `is_urgent`.
    pub(super) fn refetch(&mut self, position: u64, is_urgent: bool) {
        self.inventory
            .set(position, if is_urgent { Status::Interrupted } else { Status::Unchecked });
    }

    /// Whether the page in flight selects a document.
    pub(super) fn expects(&self, position: u64) -> bool {
        matches!(&self.request, Some((Request::Page { wanted, .. }, _)) if wanted.contains(&position))
    }

    /// Whether the device may have had a document when the check began, and hasn't reported it since.
    pub(super) fn may_await(&self, position: u64) -> bool {
        self.inventory
            .get(position)
            .map_or_else(|| !self.is_surveyed(), |status| status != Status::Current)
    }

    /// Whether the gateway is known to have no version of a document.
    pub(super) fn is_missing(&self, position: u64) -> bool {
        self.inventory.get(position) == Some(Status::Missing)
    }

    /// Records that the device reported its version of a document.
    pub(super) fn record_report(&mut self, position: u64, is_news: bool) {
        let before = self.inventory.set(position, Status::Current);
        if let Some((Request::Page { wanted, has_begun, .. }, _)) = &mut self.request
            && wanted.remove(&position)
        {
            *has_begun = true;
            if before.is_some_and(|status| BACKGROUND.contains(&status)) {
                self.sampled += 1;
                self.updated += u64::from(is_news);
            }
        }
    }

    /// Records that another device has delivered a new document.
    pub(super) fn record_stored(&mut self, position: u64) {
        if self.is_missing(position) {
            self.inventory.set(position, Status::Unchecked);
        }
    }

    /// Returns the number of documents that the device is known to have.
    pub(super) fn documents(&self) -> usize {
        self.inventory.len()
    }

    /// Returns the positions of those documents.
    pub(super) fn positions(&self) -> impl Iterator<Item = u64> {
        self.inventory.positions()
    }

    /// Returns how many documents the gateway lacks or has in an old version. The parts that the check hasn't reached
    /// are estimated from the others.
    pub(super) fn outstanding(&self) -> u64 {
        if self.is_keys_only() {
            return 0;
        }
        let unchecked = self.inventory.count(&BACKGROUND) as u64;
        let updated =
            (unchecked * self.updated.saturating_sub(STRAY_UPDATES_MAX)) / self.sampled.max(1);
        let missing = self.inventory.count(&[Status::Missing]) as u64;
        updated + if self.is_full { self.survey.missing(missing) } else { missing }
    }

    /// Whether the check knows all documents that the gateway lacks.
    pub(super) fn is_surveyed(&self) -> bool {
        self.is_full && self.has_summary && self.survey.is_finished()
    }

    /// Whether the check reads the index, or relies on it to learn that a document has been stored.
    pub(super) fn needs_index(&self) -> bool {
        !self.survey.is_finished() || self.inventory.count(&[Status::Missing]) > 0
    }

    /// Whether the device has reported any document since the check began.
    pub(super) fn has_reports(&self) -> bool {
        self.inventory.count(&[Status::Stale, Status::Current]) > 0
    }

    /// Whether the device has described its documents in a way that allows selecting them.
    pub(super) fn is_addressable(&self) -> bool {
        matches!(self.addressing, Addressing::Ids(_) | Addressing::Ranges(_))
    }

    /// Whether the request in flight is for the whole list.
    pub(super) fn is_listing_all(&self) -> bool {
        matches!(self.request, Some((Request::WholeList { .. }, _)))
    }

    /// Returns how many documents the page in flight has yet to bring.
    pub(super) fn page_remainder(&self) -> u64 {
        match &self.request {
            Some((Request::Page { wanted, .. }, _)) => wanted.len() as u64,
            _ => 0,
        }
    }

    /// Whether the device has reported every document since the check began.
    pub(super) fn is_finished(&self) -> bool {
        let wanted = self.inventory.count(&FOREGROUND) + self.inventory.count(&BACKGROUND);
        self.request.is_none()
            && (wanted == 0 || self.is_keys_only())
            && (!self.is_full || self.is_surveyed())
    }

    /// Starts another pass over the documents that were reported before the latest restart. Returns `false` if there
    /// are none.
    pub(super) fn repeat_stale(&mut self) -> bool {
        self.inventory.replace_all(Status::Stale, Status::Unchecked);
        self.sampled = 0;
        self.updated = 0;
        !self.is_finished()
    }

    /// Returns the next request; `None` if only background work remains and has to wait.
    pub(super) fn next_request(
        &mut self,
        index: Option<&Index>,
        limits: Limits,
        now: Instant,
    ) -> Option<NextRequest> {
        let is_urgent = self.inventory.count(&FOREGROUND) > 0 && !self.is_keys_only();
        let wanted = self.inventory.count(if is_urgent { &FOREGROUND } else { &BACKGROUND });
        let is_mostly_wanted = self.is_surveyed() && 2 * wanted >= self.inventory.len();
        if limits.page_bytes.is_none() && is_mostly_wanted {
            self.use_whole_list(self.inventory.len());
        }
        let page_bytes = limits.page_bytes.unwrap_or(u64::MAX);
        // Known documents come first, so that every contact delivers. The background waits for the survey, unless
        // contacts are too short for one.
        let may_check = limits.may_use_background
            && (self.survey.is_finished()
                || (self.has_compared && self.inventory.count(&[Status::Stale]) > 0));
        let mut statuses =
            FOREGROUND.into_iter().chain(BACKGROUND.into_iter().filter(|_| may_check));
        let status =
            statuses.find(|status| self.inventory.count(&[*status]) > 0 && !self.is_keys_only());
        let is_comparing = !self.survey.is_finished() && status.is_none();
        let (frame, request, is_background, bytes) = match (&self.addressing, index) {
            (Addressing::WholeList(_), _) if !is_urgent && !limits.may_use_background => {
                return None;
            }
            (&Addressing::WholeList(documents_min), _) => {
                (negentropy::empty_init(), Request::WholeList { documents_min }, !is_urgent, 0)
            }
            (Addressing::Ranges(clock), Some(index)) if is_comparing => {
                let seconds = clock.seconds(now);
                let slice_bytes =
                    SLICE_DOCUMENTS * ID_BYTES + (seconds.end - seconds.start) * RANGE_BYTES;
                let limit = fitting(page_bytes, slice_bytes).min(RANGES_MAX);
                let slices = self.survey.slices(limit, limits.page_bytes.is_some());
                let bytes = slices.len() as u64 * slice_bytes;
                let frame = messages::comparison_request(seconds.clone(), &slices, index);
                (frame, Request::Comparison { seconds, slices }, false, bytes)
            }
            (Addressing::Unknown, _) => (messages::summary_request(), Request::Summary, false, 0),
            _ => {
                let is_background = BACKGROUND.contains(&status?);
                let each =
                    limits.entry_bytes.max(if is_background { 1 } else { limits.document_bytes });
                let (frame, seconds, wanted) = self.page(status?, fitting(page_bytes, each), now);
                let bytes = wanted.len() as u64 * each;
                (frame, Request::Page { seconds, wanted, has_begun: false }, is_background, bytes)
            }
        };
        if !is_urgent || matches!(request, Request::Summary) {
            self.has_compared = matches!(request, Request::Comparison { .. });
        }
        self.request = Some((request, now));
        Some(NextRequest { frame, is_background, bytes })
    }

    /// Returns the request for the first `limit` documents with a status, its seconds, and those documents.
    fn page(
        &self,
        status: Status,
        limit: usize,
        now: Instant,
    ) -> (Frame, Option<Range<u64>>, BTreeSet<u64>) {
        let mut wanted = BTreeSet::new();
        let mut ranges = Vec::<Range<u64>>::new();
        for (position, follows) in self.inventory.first(status, limit) {
            let around = self.around(position);
            let is_joined = |last: &Range<u64>| {
                last.end >= around.start
                    || (follows && self.is_full && self.survey.has_few(last.end..around.start))
            };
            if let Some(last) = ranges.last_mut().filter(|last| is_joined(last)) {
                last.end = around.end;
            } else if ranges.len() < RANGES_MAX {
                ranges.push(around);
            } else {
                break;
            }
            wanted.insert(position);
        }
        match &self.addressing {
            Addressing::Ranges(clock) => {
                let seconds = clock.seconds(now);
                (messages::page_request(seconds.clone(), ranges), Some(seconds), wanted)
            }
            addressing => {
                let ids = if let Addressing::Ids(ids) = addressing { &ids[..] } else { &[] };
                let others = ids.iter().filter(|id| !wanted.contains(&position(*id)));
                (messages::all_but_request(&others.copied().collect::<Vec<_>>()), None, wanted)
            }
        }
    }

    /// Returns a narrow range that contains a position.
    fn around(&self, position: u64) -> Range<u64> {
        let step = self.survey.granularity();
        let start = position - position % step;
        start..start + step
    }
}

/// Returns how many items fit into `bytes`, but at least one.
fn fitting(bytes: u64, item_bytes: u64) -> usize {
    usize::try_from(bytes / item_bytes).unwrap_or(usize::MAX).max(1)
}
