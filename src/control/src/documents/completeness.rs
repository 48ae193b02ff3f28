//! Reports whether the gateway has all data that a formation's devices hold and, if not, what is missing.
//!
//! Only the leader observes meshes, so only the leader has this information. Every node polls it and caches
//! the report. A formation that is missing from a fresh report is `unknown`, never `complete`. The only gap
//! that each node adds by itself is a port outside the [`PortRange`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_api_types::{CompletenessStatus, FormationCompleteness, Gap, GapReason};
use peat_gateway_state::query;
use peat_gateway_state::record::{Formation, FormationStatus};

use crate::access::Operation;
use crate::cluster::vitals::{MemberQuery, Nodes};
use crate::formations::port_range::PortRange;
use crate::requests::scope::{PageCursor, Scope};
use crate::store::Store;
use crate::{Call, Error, Page, Reply};

/// Maximum age of a cached report. Longer than a poll that waits for an unreachable leader.
const REPORT_AGE_MAX: Duration = Duration::from_secs(5);

/// The leader's latest report, keyed by organization and formation, and the time it was received.
#[derive(Default)]
pub(crate) struct Cache(Mutex<Option<(Instant, Report)>>);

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
        self.read(|report| report.get(&key).cloned()).unwrap_or_else(|| unknown(formation))
    }
}

fn unknown(formation: &Formation) -> FormationCompleteness {
    FormationCompleteness {
        org_id: formation.org_id.as_str().to_owned(),
        app_id: formation.app_id.as_str().to_owned(),
        status: CompletenessStatus::Unknown,
        documents_behind: 0,
        gap_count: 0,
        gaps_by_reason: BTreeMap::new(),
        gaps: Vec::new(),
    }
}

/// Adds the only gap with its reason, keeping the gaps ordered by reason.
fn add_gap(formation: &mut FormationCompleteness, gap: Gap) {
    formation.status = CompletenessStatus::Incomplete;
    formation.gap_count += 1;
    formation.gaps_by_reason.insert(gap.reason, 1);
    let position = formation.gaps.partition_point(|listed| listed.reason < gap.reason);
    formation.gaps.insert(position, gap);
}

/// Reports whether the gateway has all of each formation's data.
#[derive(Clone)]
pub struct Completeness {
    store: Store,
    nodes: Nodes,
    port_range: PortRange,
    cache: Arc<Cache>,
}

impl Completeness {
    pub(crate) fn new(store: Store, nodes: Nodes, port_range: PortRange) -> Self {
        Self { store, nodes, port_range, cache: Arc::default() }
    }

    /// Describes the limits that keep devices from reaching a formation, each with its remedy.
    pub fn warnings(&self, formation: &Formation) -> Vec<String> {
        let is_active = formation.status == FormationStatus::Active;
        let held_back = self.cache.read(|report| {
            let key = (formation.org_id.as_str().to_owned(), formation.app_id.as_str().to_owned());
            let gaps = &report.get(&key)?.gaps;
            gaps.iter().find(|gap| is_active && gap.reason == GapReason::OpenFileLimit).cloned()
        });
        // The port isn't read from the cache, which doesn't have a formation that was just created.
        let gaps = held_back.into_iter().chain(self.port_range.gap(formation));
        gaps.map(|gap| format!("{}; {}", gap.detail, gap.remedy)).collect()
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
        let after = PageCursor::read(after);
        let cache = self.cache.clone();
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
        // Checked first, because formations that are read before the upgrade that assigns slots have none.
        let has_fixed_ports = self.port_range.is_fixed();
        let active =
            self.store.read_local().await?.read_long(|view| Ok(query::active_formations(view)?));
        let active = active.await?.value;
        let mut reported = if active.is_empty() { Report::new() } else { self.poll_leader().await };
        let all = active.iter().map(|formation| {
            let key = (formation.org_id.as_str().to_owned(), formation.app_id.as_str().to_owned());
            let mut one = reported.remove(&key).unwrap_or_else(|| unknown(formation));
            if has_fixed_ports && let Some(gap) = self.port_range.gap(formation) {
                add_gap(&mut one, gap);
            }
            one
        });
        let all: Vec<_> = all.collect();
        self.cache.replace(all.clone());
        Ok(all)
    }

    /// Returns the leader's report, which is empty if the leader doesn't respond.
    async fn poll_leader(&self) -> Report {
        let leader = self.store.leader();
        let report: Option<Vec<FormationCompleteness>> =
            self.nodes.query_leader(MemberQuery::Completeness).await;
        // A deposed leader's report may be outdated.
        let report = report.filter(|_| self.store.leader() == leader).unwrap_or_default();
        report.into_iter().map(|one| ((one.org_id.clone(), one.app_id.clone()), one)).collect()
    }
}
