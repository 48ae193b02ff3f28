//! One pass: reads the destination and compares it with the gateway's documents.
//!
//! The order of the reads makes this safe under live writes. The cursor is read first, then the destination, then
//! the documents. If that cursor covers a document's latest event, the destination had acknowledged the event
//! before it was read, and has received no newer one.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{
    Coverage, Cursor, DifferenceKind, Document, EventKind, SkipReason,
};
use peat_gateway_state::{ReadError, Reader, query};
use tokio_util::sync::CancellationToken;

use super::findings::{Findings, Verdict};
use super::job::Verification;
use super::leftovers::Leftovers;
use super::replicas::{self, Replica, State};
use super::{DocumentId, Error};
use crate::coverage;
use crate::dead_letters::overtaking::is_overtaken;
use crate::erasures::{DeliveryHistory, Erased, Reach};
use crate::snapshot::Snapshots;

/// Number of head records read per scan.
const SCAN_DOCUMENTS_MAX: usize = 1000;

/// How far delivery had progressed in some view.
pub(super) struct Delivered {
    pub(super) cursor: Cursor,
    /// The documents that have dead letters, other than overtaken ones.
    pub(super) blocked: BTreeSet<DocumentId>,
}

impl Delivered {
    /// Whether the destination has acknowledged a document's latest event.
    pub(super) fn covers(&self, head: &Document) -> bool {
        self.cursor.covers(head.sequence.unwrap_or(0))
    }
}

/// What a pass reads from the destination.
struct Selection {
    formations: Vec<AppId>,
    /// The erased documents, which the destination must lack whatever the filter.
    erased: BTreeSet<DocumentId>,
    leftovers: Leftovers,
}

impl Verification {
    /// Compares the documents in `only`, or all of them, and adds the verdicts to `findings`.
    ///
    /// Adds none if it fails, because the state takes a result to cover every document that it doesn't count as skipped.
    pub(super) async fn compare(
        self: &Arc<Self>,
        only: Option<BTreeSet<DocumentId>>,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let (before, Selection { formations, erased, leftovers }) =
            self.read(|this, view| Ok((this.delivered(view)?, this.selection(view)?))).await?;
        let only = only.map(Arc::new);
        let this = Arc::clone(self);
        let wanted = only.clone();
        let is_wanted = move |id: &DocumentId| {
            let is_selected = || {
                this.selects(&id.0, &id.1)
                    || erased.contains(id)
                    || leftovers.contains(&id.0, &id.1)
            };
            wanted.as_ref().map_or_else(is_selected, |only| only.contains(id))
        };
        let replicas = replicas::read(&*self.opened.destination, &formations, is_wanted).await?;

        // Dropping this future doesn't stop a blocking thread.
        let stop = CancellationToken::new();
        let _stop_on_drop = stop.clone().drop_guard();
        let verdicts = self.read(move |this, view| {
            let now = this.delivered(view)?;
            let snapshots = Snapshots::in_key_order(view, &this.sink.org_id)?;
            let mut pass = Pass {
                job: this,
                view,
                snapshots,
                before,
                now,
                leftovers: this.leftovers(view)?,
                coverage: coverage::current(view, &this.sink)?,
                replicas,
                stop,
                verdicts: Vec::new(),
            };
            match only {
                Some(only) => only.iter().try_for_each(|id| pass.look_up(id.clone()))?,
                None => pass.scan(&formations)?,
            }
            Ok(pass.verdicts)
        });
        for (id, verdict) in verdicts.await? {
            findings.record(id, verdict);
        }
        Ok(())
    }

    /// Reads the sink's progress. Fails if the sink was changed or deleted since the job started.
    pub(super) fn delivered(&self, view: &dyn Reader) -> Result<Delivered, Error> {
        let org = &self.sink.org_id;
        let id = &self.sink.sink_id;
        if query::sink(view, org, id)?.ok_or(Error::Deleted)?.revision != self.sink.revision {
            return Err(Error::Changed);
        }
        let mut letters = query::dead_letters(view, org, id, None, usize::MAX)?;
        letters.retain(|letter| !is_overtaken(letter));
        Ok(Delivered {
            cursor: query::cursor(view, org, id)?.unwrap_or_default(),
            blocked: letters.into_iter().map(|letter| (letter.app_id, letter.document)).collect(),
        })
    }

    fn selection(&self, view: &dyn Reader) -> Result<Selection, ReadError> {
        let leftovers = self.leftovers(view)?;
        let all = query::formations(view, &self.sink.org_id, None, usize::MAX)?.into_iter();
        // Whatever the destination still has of a deleted formation is a difference.
        let mut formations: BTreeSet<AppId> = all
            .map(|one| one.app_id)
            .chain(query::deleted_formations(view, &self.sink.org_id)?)
            .filter(|app| self.sink.filter.has_formation(app) || leftovers.has_formation(app))
            .collect();
        let history = DeliveryHistory::read(view, &self.sink)?;
        let erased = Erased::all(view, &self.sink.org_id)?;
        // Other formations may have topics that the sink isn't allowed to read.
        let delivered = erased.iter().filter(|one| history.reach(one) != Reach::NeverDelivered);
        formations.extend(delivered.map(|one| one.app.clone()));
        Ok(Selection {
            formations: formations.into_iter().collect(),
            erased: erased.into_iter().map(|one| (one.app, one.key)).collect(),
            leftovers,
        })
    }

    pub(super) fn leftovers(&self, view: &dyn Reader) -> Result<Leftovers, ReadError> {
        Leftovers::read(view, &self.sink, &self.elsewhere)
    }

    pub(super) fn selects(&self, app: &AppId, key: &DocumentKey) -> bool {
        self.sink.filter.matches(app, key, EventKind::Snapshot)
    }
}

struct Pass<'p> {
    job: &'p Verification,
    view: &'p dyn Reader,
    snapshots: Snapshots<'p>,
    /// The progress before the destination was read.
    before: Delivered,
    /// The progress in `view`.
    now: Delivered,
    leftovers: Leftovers,
    coverage: Coverage,
    /// The destination's documents that haven't been compared yet.
    replicas: HashMap<DocumentId, Replica>,
    stop: CancellationToken,
    verdicts: Vec<(DocumentId, Verdict)>,
}

impl Pass<'_> {
    /// Compares all of the gateway's documents, then those that only the destination has.
    fn scan(&mut self, formations: &[AppId]) -> Result<(), Error> {
        for app in formations {
            let mut after = None;
            loop {
                let formation = (&self.job.sink.org_id, app);
                let mut page = Vec::new();
                query::scan_documents(
                    self.view,
                    formation,
                    "",
                    after.as_ref(),
                    &mut |key, head| {
                        page.push(((app.clone(), key), head));
                        page.len() < SCAN_DOCUMENTS_MAX
                    },
                )?;
                let Some(((_, last), _)) = page.last() else { break };
                after = Some(last.clone());
                for (id, head) in page {
                    if self.job.selects(app, &id.1) {
                        self.add(id, Some(&head))?;
                        self.job.reporter.compared.fetch_add(1, Ordering::Relaxed);
                    }
                }
            }
        }
        let unknown: Vec<DocumentId> = self.replicas.keys().cloned().collect();
        unknown.into_iter().try_for_each(|id| self.look_up(id))
    }

    fn look_up(&mut self, id: DocumentId) -> Result<(), Error> {
        let org = &self.job.sink.org_id;
        let head = query::document(self.view, org, &id.0, &id.1)?;
        self.add(id, head.as_ref())
    }

    fn add(&mut self, id: DocumentId, head: Option<&Document>) -> Result<(), Error> {
        if self.stop.is_cancelled() {
            return Err(Error::Stopped);
        }
        let replica = self.replicas.remove(&id).filter(|replica| replica.state != State::Deleted);
        let verdict = self.verdict(&id, head, replica.as_ref())?;
        self.verdicts.push((id, verdict));
        Ok(())
    }

    fn verdict(
        &self,
        id: &DocumentId,
        head: Option<&Document>,
        replica: Option<&Replica>,
    ) -> Result<Verdict, ReadError> {
        let live = head.filter(|head| !head.deleted);
        if live.is_some() && !self.job.selects(&id.0, &id.1) {
            // It may instead have been written again after its erasure.
            let is_left_over = replica.is_some() && self.leftovers.contains(&id.0, &id.1);
            return Ok(match (is_left_over, self.now.blocked.contains(id)) {
                (false, _) => Verdict::Ignored,
                (true, true) => Verdict::Blocked(DifferenceKind::Extra),
                (true, false) => Verdict::Differs { kind: DifferenceKind::Extra, sequence: None },
            });
        }
        let kind = match (live, replica) {
            (Some(_), None) => DifferenceKind::Missing,
            (None, Some(_)) => DifferenceKind::Extra,
            _ => DifferenceKind::Different,
        };
        if self.now.blocked.contains(id) {
            return Ok(Verdict::Blocked(kind));
        }
        // In a new round, the sink was rewound and the earlier cursor no longer describes the destination.
        if self.before.cursor.round != self.now.cursor.round
            || self.before.blocked.contains(id)
            || head.is_some_and(|head| !self.before.covers(head))
        {
            return Ok(Verdict::Skipped);
        }
        let is_equal = match (live, replica) {
            (None, None) if head.is_none() => return Ok(Verdict::Ignored),
            (None, None) => true,
            (Some(head), Some(replica)) => {
                let (app, key) = id;
                self.is_equal(app, key, head, replica)?
            }
            _ => false,
        };
        let sequence = head.and_then(|head| head.sequence);
        Ok(if is_equal { Verdict::Equal } else { Verdict::Differs { kind, sequence } })
    }

    fn is_equal(
        &self,
        app: &AppId,
        key: &DocumentKey,
        head: &Document,
        replica: &Replica,
    ) -> Result<bool, ReadError> {
        if replica.has_holes() {
            return Ok(false);
        }
        let State::Content(found) = replica.state else {
            // Patches can't be compared by content, and these may have a field that the sink has dropped since.
            let skip = self.coverage.skip_of(app, key, head);
            let is_outdated = skip.is_some_and(|skip| skip.reason == SkipReason::Reformatted);
            return Ok(replica.has_latest_change(head) && !is_outdated);
        };
        let opened = &self.job.opened;
        let snapshot = self.snapshots.of(app, key, head)?;
        let expected = opened.renderer.prepare(&snapshot).event;
        if replica.location.is_some_and(|found| found != opened.renderer.location(&expected)) {
            return Ok(false);
        }
        let expected = expected.patches;
        // A log returns events as they were sent, so the stored form is only the second candidate.
        Ok(replicas::digest(&expected) == Some(found) || {
            let text = String::from_utf8_lossy(&expected).into_owned();
            replicas::digest(opened.destination.storable(text).as_bytes()) == Some(found)
        })
    }
}
