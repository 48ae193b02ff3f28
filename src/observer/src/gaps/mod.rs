//! Records all input that the observer skips, so that each formation has a completeness status.
//!
//! Gaps live in the leader's memory. A new leader checks every device, and so finds them again.

mod remedies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_api_types::{CompletenessStatus, FormationCompleteness, Gap, GapReason};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};

use super::link::peers::{ConnectedPeer, Peers};
use remedies::{STALE, STALE_REMEDY, WITHHELD, WITHHELD_REMEDY, remedy};

/// Maximum number of gaps per formation and reason. Further ones are found when documents are retried.
const GAPS_MAX: usize = 10_000;
/// Maximum number of failed handshakes per formation. Small, because anyone can connect.
const HANDSHAKES_MAX: usize = 64;
/// Maximum number of gaps that are listed per formation.
const LISTED_MAX: usize = 100;
/// Number of listed gaps that all formations share, which bounds the report that nodes poll.
const LISTED_TOTAL: usize = 1000;
/// Maximum length of a gap's detail, in characters. Devices control parts of it.
const DETAIL_CHARS_MAX: usize = 300;
/// How long a failed connection is reported after the last attempt. It has to expire: a device
/// that gets the right secret also gets a new endpoint ID.
const CONNECTION_GAP_TTL: Duration = Duration::from_secs(300);
/// How long a reconnected device's gaps are kept unless they recur. Dropping them immediately would
/// report `complete` until the device has resent the offending documents.
const RECHECK_TIME: Duration = Duration::from_secs(60);
/// How long devices get to connect, and a new link gets to be summarized, before a formation counts as complete.
const LISTING_TIME: Duration = Duration::from_secs(3);

/// The gaps of all formations that this node observes. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Gaps(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    formations: BTreeMap<(OrgId, AppId), Tracked>,
    /// The formations that don't run because of the open file limit.
    held_back: BTreeMap<(OrgId, AppId), Entry>,
    /// Proposals that are waiting for space, by organization and guard ID.
    stalls: BTreeMap<(OrgId, u64), Entry>,
    last_id: u64,
}

#[derive(Debug)]
struct Tracked {
    id: u64,
    /// Until when devices may still be listing their documents; `None` until the endpoint is open.
    listing_until: Option<Instant>,
    /// The documents that devices have announced and that aren't stored.
    outstanding: u64,
    /// Whether a connected device probably has updates that it hasn't announced.
    is_checking: bool,
    gaps: BTreeMap<GapReason, BTreeMap<Subject, Entry>>,
    /// The stale documents, which count as rejected ones. Nothing that clears another gap applies to them.
    stale: BTreeMap<Subject, Entry>,
}

/// What a gap is about. Sorted by document first, so that the subjects of one document are a range.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    document: Option<String>,
    device: Option<PublicKey>,
}

#[derive(Debug)]
struct Entry {
    detail: String,
    remedy: &'static str,
    since: u64,
    expires: Option<Instant>,
}

impl Entry {
    fn new(detail: &str, remedy: &'static str) -> Self {
        let detail = detail.chars().take(DETAIL_CHARS_MAX).collect();
        Self { detail, remedy, since: unix_ms(), expires: None }
    }
}

/// Undoes a registration when dropped, which includes the task being aborted.
pub(super) struct Guard {
    gaps: Gaps,
    org: OrgId,
    app: Option<AppId>,
    id: u64,
}

impl Drop for Guard {
    fn drop(&mut self) {
        let mut state = self.gaps.lock();
        match self.app.take() {
            None => drop(state.stalls.remove(&(self.org.clone(), self.id))),
            Some(app) => {
                let key = (self.org.clone(), app);
                // An aborted task may be dropped after its successor has started.
                if state.formations.get(&key).is_some_and(|tracked| tracked.id == self.id) {
                    state.formations.remove(&key);
                }
            }
        }
    }
}

impl Gaps {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Includes a formation in reports until the guard is dropped.
    pub(super) fn track(&self, org: &OrgId, app: &AppId) -> Guard {
        let mut state = self.lock();
        state.last_id += 1;
        let id = state.last_id;
        let tracked = Tracked {
            id,
            listing_until: None,
            outstanding: 0,
            is_checking: false,
            gaps: BTreeMap::new(),
            stale: BTreeMap::new(),
        };
        state.formations.insert((org.clone(), app.clone()), tracked);
        Guard { gaps: self.clone(), org: org.clone(), app: Some(app.clone()), id }
    }

    /// Marks all of an organization's formations as blocked until the guard is dropped.
    pub(super) fn stall(&self, org: &OrgId, detail: &str) -> Guard {
        let mut state = self.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.stalls.insert((org.clone(), id), Entry::new(detail, remedy(GapReason::JournalFull)));
        Guard { gaps: self.clone(), org: org.clone(), app: None, id }
    }

    /// Replaces the set of formations that are held back because of the open file limit.
    pub(super) fn hold_back(&self, formations: BTreeSet<(OrgId, AppId)>, detail: &str) {
        let held_back = &mut self.lock().held_back;
        let before = std::mem::take(held_back);
        for key in formations {
            let entry = Entry::new(detail, remedy(GapReason::OpenFileLimit));
            let since = before.get(&key).map_or(entry.since, |known| known.since);
            held_back.insert(key, Entry { since, ..entry });
        }
    }

    /// Returns a handle to one formation's gaps. It does nothing while the formation isn't tracked.
    pub(super) fn of(&self, org: &OrgId, app: &AppId) -> FormationGaps {
        FormationGaps { all: self.clone(), key: (org.clone(), app.clone()) }
    }

    /// Returns the completeness of every tracked formation.
    pub fn report(&self, peers: &Peers) -> Vec<FormationCompleteness> {
        self.report_at(Instant::now(), |org, app| peers.connected(org, app))
    }

    pub(crate) fn report_at(
        &self,
        now: Instant,
        connected: impl Fn(&OrgId, &AppId) -> Vec<ConnectedPeer>,
    ) -> Vec<FormationCompleteness> {
        let mut state = self.lock();
        let State { formations, held_back, stalls, .. } = &mut *state;
        let affected =
            formations.values().filter(|one| one.gaps.len() + one.stale.len() > 0).count();
        let listed_max = (LISTED_TOTAL / affected.max(1)).clamp(1, LISTED_MAX);
        // A formation that has just been held back is tracked until its task exits.
        let running = formations.iter_mut().filter(|(key, _)| !held_back.contains_key(key));
        let report = running.map(|((org, app), tracked)| {
            let peers = connected(org, app);
            tracked.prune(now, &peers);
            let stall = stalls.range((org.clone(), 0)..=(org.clone(), u64::MAX)).next();
            let no_subject = Subject::default();
            let stall = stall.map(|(_, entry)| (GapReason::JournalFull, &no_subject, entry));
            let stale = (!tracked.stale.is_empty())
                .then_some((&GapReason::DocumentRejected, &tracked.stale));
            let all = tracked.gaps.iter().chain(stale);
            let mut gaps_by_reason = BTreeMap::from_iter(stall.map(|(reason, ..)| (reason, 1)));
            for (reason, gaps) in all.clone() {
                *gaps_by_reason.entry(*reason).or_default() += gaps.len() as u64;
            }
            let recorded = all.flat_map(|(reason, gaps)| {
                gaps.iter().map(|(subject, entry)| (*reason, subject, entry))
            });
            let gaps: Vec<_> = stall
                .into_iter()
                .chain(recorded)
                .take(listed_max)
                .map(|(reason, subject, entry)| gap(reason, subject, entry))
                .collect();
            let documents_behind = tracked.outstanding;
            let status = if !gaps.is_empty() {
                CompletenessStatus::Incomplete
            } else if tracked.listing_until.is_none() {
                CompletenessStatus::Unknown
            } else if documents_behind > 0
                || tracked.is_checking
                || Some(now) < tracked.listing_until
            {
                CompletenessStatus::CatchingUp
            } else {
                CompletenessStatus::Complete
            };
            FormationCompleteness {
                org_id: org.as_str().to_owned(),
                app_id: app.as_str().to_owned(),
                status,
                documents_behind,
                gap_count: gaps_by_reason.values().sum(),
                gaps_by_reason,
                gaps,
            }
        });
        let held_back = held_back.iter().map(|((org, app), entry)| FormationCompleteness {
            org_id: org.as_str().to_owned(),
            app_id: app.as_str().to_owned(),
            status: CompletenessStatus::Incomplete,
            documents_behind: 0,
            gap_count: 1,
            gaps_by_reason: [(GapReason::OpenFileLimit, 1)].into(),
            gaps: vec![gap(GapReason::OpenFileLimit, &Subject::default(), entry)],
        });
        report.chain(held_back).collect()
    }
}

impl Tracked {
    /// Drops expired gaps, and failed handshakes of devices that have a working connection.
    fn prune(&mut self, now: Instant, peers: &[ConnectedPeer]) {
        let is_connected = |device: PublicKey| {
            let id = hex::encode(device.0);
            peers.iter().any(|peer| peer.peer_id == id)
        };
        self.gaps.retain(|reason, gaps| {
            gaps.retain(|Subject { device, .. }, entry| {
                entry.expires.is_none_or(|expires| now < expires)
                    && !(*reason == GapReason::HandshakeFailed && device.is_some_and(is_connected))
            });
            !gaps.is_empty()
        });
    }
}

fn gap(reason: GapReason, subject: &Subject, entry: &Entry) -> Gap {
    Gap {
        reason,
        document: subject.document.clone(),
        device: subject.device.map(|device| hex::encode(device.0)),
        detail: entry.detail.clone(),
        remedy: entry.remedy.to_owned(),
        since: entry.since,
    }
}

/// One formation's gaps. Cheap to clone.
#[derive(Clone)]
pub(super) struct FormationGaps {
    all: Gaps,
    key: (OrgId, AppId),
}

impl FormationGaps {
    fn update<T: Default>(&self, update: impl FnOnce(&mut Tracked) -> T) -> T {
        self.all.lock().formations.get_mut(&self.key).map(update).unwrap_or_default()
    }

    /// Records a gap that lasts until it is cleared. Returns whether it is new.
    pub(super) fn record(
        &self,
        reason: GapReason,
        document: Option<&str>,
        device: Option<PublicKey>,
        detail: &str,
    ) -> bool {
        let subject = Subject { document: document.map(str::to_owned), device };
        self.insert(reason, subject, Entry::new(detail, remedy(reason)))
    }

    /// Records a failed connection attempt. Returns whether the gap is new.
    pub(super) fn record_connection(
        &self,
        reason: GapReason,
        device: PublicKey,
        detail: &str,
        advice: Option<&'static str>,
    ) -> bool {
        let expires = Some(Instant::now() + CONNECTION_GAP_TTL);
        let entry =
            Entry { expires, ..Entry::new(detail, advice.unwrap_or_else(|| remedy(reason))) };
        self.insert(reason, Subject { document: None, device: Some(device) }, entry)
    }

    fn insert(&self, reason: GapReason, subject: Subject, entry: Entry) -> bool {
        let max = if reason == GapReason::HandshakeFailed { HANDSHAKES_MAX } else { GAPS_MAX };
        self.update(|tracked| {
            let gaps = tracked.gaps.entry(reason).or_default();
            if let Some(known) = gaps.get_mut(&subject) {
                *known = Entry { since: known.since, ..entry };
                return false;
            }
            gaps.len() < max && gaps.insert(subject, entry).is_none()
        })
    }

    /// Replaces the stale documents. Each comes with a connected device that holds another version, and whether it
    /// is erased.
    pub(super) fn record_stale(&self, documents: Vec<(&str, PublicKey, bool)>) {
        self.update(|tracked| {
            let mut before = std::mem::take(&mut tracked.stale);
            for (document, device, is_erased) in documents.into_iter().take(GAPS_MAX) {
                let (detail, remedy) =
                    if is_erased { (WITHHELD, WITHHELD_REMEDY) } else { (STALE, STALE_REMEDY) };
                let subject = Subject { document: Some(document.to_owned()), device: Some(device) };
                let entry = before.remove(&subject).filter(|entry| entry.remedy == remedy);
                tracked.stale.insert(subject, entry.unwrap_or_else(|| Entry::new(detail, remedy)));
            }
        });
    }

    /// Whether a document has a gap for this reason.
    pub(super) fn has(&self, reason: GapReason, document: &str) -> bool {
        self.update(|tracked| {
            let gaps = tracked.gaps.get(&reason);
            gaps.is_some_and(|gaps| gaps.range(about(document)).next().is_some())
        })
    }

    /// Clears a document's gaps that `is_fixed` selects by reason and device.
    pub(super) fn clear_document(
        &self,
        document: &str,
        is_fixed: impl Fn(GapReason, Option<PublicKey>) -> bool,
    ) {
        self.update(|tracked| {
            for (reason, gaps) in &mut tracked.gaps {
                let subjects = gaps.range(about(document)).map(|(subject, _)| subject);
                let fixed = subjects.filter(|subject| is_fixed(*reason, subject.device));
                for subject in fixed.cloned().collect::<Vec<_>>() {
                    gaps.remove(&subject);
                }
            }
        });
    }

    /// Clears a gap that is about a device and no single document.
    pub(super) fn clear(&self, reason: GapReason, device: Option<PublicKey>) {
        self.update(|tracked| {
            tracked.gaps.get_mut(&reason)?.remove(&Subject { document: None, device })
        });
    }

    /// Records the devices' outstanding documents, and whether any device is owed a check.
    pub(super) fn record_outstanding(&self, documents: u64, is_checking: bool) {
        self.update(|tracked| {
            tracked.outstanding = documents;
            tracked.is_checking = is_checking;
        });
    }

    /// Records that the formation's endpoint is open.
    pub(super) fn opened(&self, now: Instant) {
        self.update(|tracked| {
            tracked.gaps.remove(&GapReason::FormationUnavailable);
            tracked.listing_until = Some(now + LISTING_TIME);
        });
    }

    /// Records that a device was admitted. It is checked, so gaps that don't recur are fixed.
    pub(super) fn connected(&self, device: PublicKey, now: Instant) {
        self.update(|tracked| {
            tracked.listing_until = Some(now + LISTING_TIME);
            for (reason, gaps) in &mut tracked.gaps {
                let expires = match reason {
                    GapReason::HandshakeFailed | GapReason::DeviceRejected => now,
                    // The document is stored, so resending it changes nothing.
                    GapReason::NestingTooDeep => continue,
                    // A reconnect makes no room.
                    GapReason::DocumentQuota => continue,
                    // The device's circuit breaker outlasts its connections.
                    GapReason::DeviceNotPushing => continue,
                    _ => now + RECHECK_TIME,
                };
                for (_, entry) in
                    gaps.iter_mut().filter(|(subject, _)| subject.device == Some(device))
                {
                    entry.expires = Some(expires);
                }
            }
        });
    }
}

/// Returns the range of all subjects with this document.
fn about(document: &str) -> std::ops::RangeInclusive<Subject> {
    let document = Some(document.to_owned());
    let first = Subject { document: document.clone(), device: None };
    let last = Subject { document, device: Some(PublicKey([u8::MAX; 32])) };
    first..=last
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEVICE: PublicKey = PublicKey([1; 32]);

    fn formation() -> (Gaps, FormationGaps, Guard) {
        let org = OrgId::from_trusted("acme");
        let app = AppId::from_trusted("field");
        let gaps = Gaps::default();
        (gaps.clone(), gaps.of(&org, &app), gaps.track(&org, &app))
    }

    fn report_after(gaps: &Gaps, time: Duration) -> FormationCompleteness {
        gaps.report_at(Instant::now() + time, |_, _| Vec::new()).remove(0)
    }

    #[test]
    fn a_failed_handshake_expires_and_a_missing_document_does_not() {
        let (all, gaps, _tracked) = formation();
        gaps.record_connection(GapReason::HandshakeFailed, DEVICE, "wrong key", None);
        gaps.record(GapReason::DocumentTooLarge, Some("photos:1"), Some(DEVICE), "17 MiB");
        assert_eq!(report_after(&all, Duration::ZERO).gap_count, 2);
        let later = report_after(&all, CONNECTION_GAP_TTL);
        assert_eq!(later.gaps_by_reason, [(GapReason::DocumentTooLarge, 1)].into());
    }

    #[test]
    fn only_gaps_that_recur_outlast_a_reconnect() {
        let (all, gaps, _tracked) = formation();
        let too_large = |key| gaps.record(GapReason::DocumentTooLarge, Some(key), Some(DEVICE), "");
        assert!(too_large("photos:fixed") && too_large("photos:still"));
        gaps.connected(DEVICE, Instant::now());
        assert!(!too_large("photos:still"));
        assert_eq!(report_after(&all, Duration::ZERO).gap_count, 2);
        let later = report_after(&all, RECHECK_TIME);
        assert_eq!((later.gap_count, later.gaps[0].document.as_deref()), (1, Some("photos:still")));
    }

    #[test]
    fn gaps_beyond_the_listing_are_counted() {
        let (all, gaps, _tracked) = formation();
        for number in 0..150 {
            gaps.record(GapReason::DocumentQuota, Some(&format!("docs:{number}")), None, "");
        }
        let report = report_after(&all, Duration::ZERO);
        assert_eq!((report.gap_count, report.gaps.len()), (150, LISTED_MAX));
    }

    #[test]
    fn documents_outstanding_from_devices_mean_catching_up() {
        let (all, gaps, tracked) = formation();
        assert_eq!(report_after(&all, LISTING_TIME).status, CompletenessStatus::Unknown);
        gaps.opened(Instant::now());
        assert_eq!(report_after(&all, Duration::ZERO).status, CompletenessStatus::CatchingUp);
        assert_eq!(report_after(&all, LISTING_TIME).status, CompletenessStatus::Complete);
        for (documents, is_checking) in [(7, false), (0, true)] {
            gaps.record_outstanding(documents, is_checking);
            let report = report_after(&all, LISTING_TIME);
            assert_eq!(report.status, CompletenessStatus::CatchingUp);
            assert_eq!(report.documents_behind, documents);
        }
        drop(tracked);
        assert!(all.report(&Peers::default()).is_empty());
    }
}
