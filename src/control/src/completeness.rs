//! Reports whether the gateway has all data that a formation's devices hold and, if not, what is missing.
//!
//! Only the leader observes meshes, so only the leader has this information. Every node polls it and caches
//! the report. A formation that is missing from a fresh report is `unknown`, never `complete`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

pub use peat_gateway_api_types::{CompletenessStatus, FormationCompleteness, Gap, GapReason};
use peat_gateway_state::query;
use peat_gateway_state::record::{Formation, FormationStatus};

use super::access::Operation;
use super::scope::{PageCursor, Scope};
use super::store::Store;
use super::vitals::{MemberQuery, Nodes};
use super::{Call, Error, Page, Reply};

/// Maximum age of a cached report. Longer than a poll that waits for an unreachable member.
const REPORT_AGE_MAX: Duration = Duration::from_secs(5);

/// The leader's latest report, keyed by organization and formation, and the time it was received.
#[derive(Default)]
pub(super) struct Cache(Mutex<Option<(Instant, Report)>>);

type Report = BTreeMap<(String, String), FormationCompleteness>;

impl Cache {
    fn replace(&self, report: Vec<FormationCompleteness>) {
        let report = report.into_iter().map(|one| ((one.org_id.clone(), one.app_id.clone()), one));
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((Instant::now(), report.collect()));
    }

    /// Applies `read` to the report, unless it is missing or stale.
    fn read<T>(&self, read: impl FnOnce(&Report) -> Option<T>) -> Option<T> {
        let cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, report) = cached.as_ref().filter(|(at, _)| at.elapsed() <= REPORT_AGE_MAX)?;
        read(report)
    }

    fn of(&self, formation: &Formation) -> FormationCompleteness {
        let key = (formation.org_id.as_str().to_owned(), formation.app_id.as_str().to_owned());
        self.read(|report| report.get(&key).cloned()).unwrap_or_else(|| unknown(key))
    }
}

fn unknown((org_id, app_id): (String, String)) -> FormationCompleteness {
    FormationCompleteness {
        org_id,
        app_id,
        status: CompletenessStatus::Unknown,
        documents_behind: 0,
        gap_count: 0,
        gaps_by_reason: BTreeMap::new(),
        gaps: Vec::new(),
    }
}

/// Reports whether the gateway has all of each formation's data.
#[derive(Clone)]
pub struct Completeness {
    store: Store,
    nodes: Nodes,
    cache: Arc<Cache>,
}

impl Completeness {
    pub(crate) fn new(store: Store, nodes: Nodes) -> Self {
        Self { store, nodes, cache: Arc::default() }
    }

    /// Lists the completeness of the active formations visible to the caller, starting after `after`.
    ///
    /// # Errors
    /// The caller isn't allowed to read any formation in `scope`, or the organization doesn't exist.
    pub async fn list(
        &self,
        call: &Call,
        scope: Scope,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<FormationCompleteness>>, Error> {
        scope.authorize(&call.caller, Operation::ReadFormation)?;
        let (after, cache) = (PageCursor::read(after), self.cache.clone());
        // A local read, because a node without a quorum must still be able to report `unknown`.
        let snapshot = self.store.read_since(call.consistency.min_index).await?;
        let caller = call.caller.clone();
        snapshot
            .read_long(move |reader| {
                let formations = scope.formations(reader, &caller, Operation::ReadFormation)?;
                let listed = formations.iter().filter(|formation| {
                    formation.status == FormationStatus::Active
                        && (&formation.org_id, &formation.app_id) > (&after.org, &after.app)
                });
                Ok(Page::cut(listed.take(limit + 1).map(|one| cache.of(one)).collect(), limit))
            })
            .await
    }

    /// Returns the worst status of any active formation; `None` if there is no such formation.
    pub fn worst_status(&self) -> Option<CompletenessStatus> {
        self.cache.read(|report| report.values().map(|one| one.status).max())
    }

    /// Polls the leader, and returns the completeness of every active formation.
    ///
    /// # Errors
    /// This node's state can't be read.
    pub async fn refresh(&self) -> Result<Vec<FormationCompleteness>, Error> {
        let active =
            self.store.read_local().await?.read_long(|view| Ok(query::active_formations(view)?));
        let active = active.await?.value;
        let mut reported = if active.is_empty() { Report::new() } else { self.poll_leader().await };
        let all = active.iter().map(|formation| {
            let key = (formation.org_id.as_str().to_owned(), formation.app_id.as_str().to_owned());
            reported.remove(&key).unwrap_or_else(|| unknown(key))
        });
        let all: Vec<_> = all.collect();
        self.cache.replace(all.clone());
        Ok(all)
    }

    /// Returns the leader's report, which is empty if the leader doesn't respond.
    async fn poll_leader(&self) -> Report {
        let survey =
            self.nodes.query_all::<Vec<FormationCompleteness>>(MemberQuery::Completeness).await;
        let leader = self.store.leader();
        let members = survey.into_iter().flat_map(|survey| survey.value);
        members
            .filter(|member| Some(member.node_id) == leader)
            .flat_map(|member| member.answer.unwrap_or_default())
            .map(|one| ((one.org_id.clone(), one.app_id.clone()), one))
            .collect()
    }
}
