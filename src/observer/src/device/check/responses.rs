//! What a check learns from a device's responses, and from the end of a request.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Instant;

use peat_gateway_mesh::negentropy::{POSITIONS, fingerprint, position};

use super::inventory::Status;
use super::messages::{self, Aim, Clock, Response, Summary};
use super::survey::Counts;
use super::{Addressing, Check, Index, KeysOnly, MANY_DOCUMENTS, Outcome, Request};

/// With fewer stored documents than this, a whole list repeats too little to be worth a comparison.
const WHOLE_LIST_REPEATS_MAX: usize = 200;
/// The number of consecutive requests that may miss the device's clock before the whole list is requested.
const MISSES_MAX: u32 = 6;

impl Check {
    /// Whether [`Check::take_response`] can do without the index.
    pub(in crate::device) fn ignores_index(&self, response: &Response, is_unlimited: bool) -> bool {
        match (&self.request, messages::summary(response)) {
            (Some((Request::Summary, _)), Some(Summary::Ids(ids))) => {
                ids.is_empty() || is_unlimited || !self.is_full || self.is_keys_only()
            }
            (Some((Request::Summary, _)), Some(Summary::Ranges { .. })) => {
                !self.is_full && !self.is_in_doubt
            }
            (Some((Request::Comparison { .. }, _)), _) => false,
            _ => true,
        }
    }

    /// Handles a reconciliation response. Returns `None` if it doesn't end the request, and otherwise whether it
    /// showed that a document to be fetched has vanished.
    pub(in crate::device) fn take_response(
        &mut self,
        response: &Response,
        index: &Index,
        is_unlimited: bool,
    ) -> Option<bool> {
        let (request, sent_at) = self.request.as_ref()?;
        let summary = messages::summary(response);
        let sent_at = *sent_at;
        let has_vanished = match (request, summary) {
            (Request::Summary, summary) => {
                self.take_summary(summary?, sent_at, index, is_unlimited)
            }
            // A device that ignores ranges sends all documents, followed by their IDs.
            (_, Some(Summary::Ids(_))) => return None,
            (Request::WholeList { .. } | Request::Page { seconds: None, .. }, _) => return None,
            (Request::Page { seconds: Some(seconds), .. }, _) => {
                let Aim::Miss(second) = messages::aim(response, seconds) else { return None };
                self.record_miss(second, sent_at);
                false
            }
            (Request::Comparison { seconds, slices }, _) => {
                match messages::aim(response, seconds) {
                    Aim::Hit => {
                        self.take_comparison(response, seconds.clone(), slices.clone(), index)
                    }
                    Aim::Miss(second) => {
                        self.record_miss(second, sent_at);
                        false
                    }
                }
            }
        };
        self.request = None;
        Some(has_vanished)
    }

    fn take_summary(
        &mut self,
        summary: Summary<'_>,
        sent_at: Instant,
        index: &Index,
        is_unlimited: bool,
    ) -> bool {
        let guess = index.len().max(WHOLE_LIST_REPEATS_MAX) as u64;
        let mut differing = Vec::new();
        let mut equal = Vec::new();
        let mut has_vanished = false;
        if let Some(keys_only) = &mut self.keys_only {
            let digest = summary.digest();
            if digest.is_some() && *keys_only == KeysOnly::Started(digest) {
                *keys_only = KeysOnly::Unchanged;
                self.has_summary = true;
                return false;
            }
            // The keys may change between two summaries of one check.
            let is_first = matches!(keys_only, KeysOnly::Started(_));
            *keys_only = KeysOnly::Changed(digest.filter(|_| is_first));
        }
        let is_unlimited = is_unlimited && !self.is_keys_only();
        match summary {
            Summary::Unusable => self.use_whole_list(1),
            Summary::Ids(ids) => {
                let mut positions: Vec<u64> = ids.iter().map(|id| position(id)).collect();
                positions.sort_unstable();
                positions
                    .retain(|position| self.is_full || self.inventory.get(*position).is_some());
                has_vanished = self.inventory.set_range(0..POSITIONS, &positions, index).1;
                self.has_summary = true;
                self.addressing = match ids.len() {
                    MANY_DOCUMENTS.. => Addressing::WholeList(MANY_DOCUMENTS),
                    _ => Addressing::Ids(ids.to_vec()),
                };
            }
            Summary::Ranges { .. }
                if self.is_full && is_unlimited && index.len() < WHOLE_LIST_REPEATS_MAX =>
            {
                self.use_whole_list(MANY_DOCUMENTS);
            }
            Summary::Ranges { second, ranges } => {
                self.addressing = Addressing::Ranges(Clock::new(second, sent_at, self.misses));
                self.has_summary = true;
                for (range, theirs) in ranges.into_iter().filter(|_| self.is_full) {
                    let is_equal = theirs == Some(fingerprint(index.ids(range.clone())));
                    if is_equal { equal.push(range) } else { differing.push(range) }
                }
            }
        }
        self.survey.restart(differing, guess);
        if !self.is_full && self.is_in_doubt && matches!(self.addressing, Addressing::Ranges(_)) {
            let wanted = [Status::Interrupted, Status::Unchecked].into_iter();
            let wanted = wanted.flat_map(|status| self.inventory.first(status, usize::MAX));
            let positions: BTreeSet<u64> = wanted.map(|(position, _)| position).collect();
            let ranges = positions.into_iter().map(|position| self.around(position)).collect();
            self.survey.restart(ranges, guess);
        }
        for range in equal {
            let positions: Vec<u64> = index.ids(range.clone()).map(|id| position(id)).collect();
            self.survey.record_equal(&range, positions.len() as u64);
            has_vanished |= self.inventory.set_range(range, &positions, index).1;
        }
        has_vanished
    }

    fn take_comparison(
        &mut self,
        response: &Response,
        seconds: Range<u64>,
        slices: Vec<Range<u64>>,
        index: &Index,
    ) -> bool {
        let mut results = Vec::new();
        let mut has_vanished = false;
        for slice in slices {
            let positions = messages::compared(response, seconds.clone(), &slice, index);
            let counts = positions.map(|positions| {
                let (missing, vanished) =
                    self.inventory.set_range(slice.clone(), &positions, index);
                has_vanished |= vanished;
                Counts { documents: positions.len() as u64, missing }
            });
            if counts.is_none() && slice.end - slice.start == 1 {
                // Only a faulty device has that many documents at one position.
                self.use_whole_list(MANY_DOCUMENTS);
            }
            results.push((slice, counts));
        }
        self.survey.record(results);
        self.misses = 0;
        has_vanished
    }

    fn record_miss(&mut self, second: Option<u64>, sent_at: Instant) {
        self.misses += 1;
        self.addressing = match second {
            _ if self.misses > MISSES_MAX => Addressing::WholeList(1),
            Some(second) => Addressing::Ranges(Clock::new(second, sent_at, self.misses)),
            None => Addressing::Unknown,
        };
    }

    /// Ends the request if it is over. `entries` is the number of batch entries since it was sent, `is_drained` is
    /// whether the device has processed it and nothing is in transit, and `has_timed_out` is whether that has been so
    /// for long.
    pub(in crate::device) fn end_request(
        &mut self,
        entries: u64,
        is_drained: bool,
        has_timed_out: bool,
    ) -> Option<Outcome> {
        let outcome = match &self.request.as_ref()?.0 {
            Request::Page { wanted, .. } if wanted.is_empty() => Outcome::Listed,
            &Request::WholeList { documents_min }
                if is_drained && entries >= documents_min.max(1) as u64 =>
            {
                Outcome::Listed
            }
            _ if !has_timed_out => return None,
            Request::Summary | Request::Comparison { .. } => Outcome::Unsupported,
            Request::Page { has_begun: true, .. } => Outcome::Listed,
            Request::WholeList { documents_min: 0 } if entries == 0 => Outcome::Empty,
            Request::WholeList { .. }
                if entries > 0 && self.inventory.count(&[Status::Current]) > 0 =>
            {
                Outcome::Listed
            }
            Request::Page { .. } | Request::WholeList { .. } => Outcome::Withheld,
        };
        match (self.request.take()?.0, outcome) {
            (_, Outcome::Unsupported) => self.use_whole_list(0),
            (_, Outcome::Withheld) => {
                self.addressing = Addressing::Unknown;
                self.is_in_doubt = true;
            }
            (Request::Page { wanted, .. }, _) => {
                // The guards ensure that the page covered them, so the device no longer has them.
                wanted.into_iter().for_each(|position| self.inventory.remove(position));
                self.misses = 0;
            }
            _ => {
                self.inventory.retain_current();
                self.survey.restart(Vec::new(), 0);
                self.is_full = true;
                self.has_summary = true;
                self.addressing = Addressing::Unknown;
            }
        }
        Some(outcome)
    }
}
