//! Event flow: journal heads and sink cursors, currently and over the last 15 minutes.
//!
//! Each node samples the replicated state into memory, so all nodes report the same data without querying
//! the leader.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use peat_gateway_api_types::{Flow, FlowPoint, FlowSeries, SinkFlow, SinkState};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{Reader, Space, keys, query};

use crate::access::{Operation, Resource};
use crate::requests::scope::Scope;
use crate::store::Store;
use crate::{Call, Error, Page, Reply};

/// Sampling interval.
pub(crate) const STEP_MS: u64 = 5000;
/// Number of samples retained per organization, which covers 15 minutes.
const SAMPLES_KEPT: usize = 180;

/// An organization's flow at one time.
#[derive(Clone, PartialEq)]
pub(crate) struct Reading {
    /// When the organization was created, which keeps a reused ID from inheriting the history.
    pub(crate) created_at: u64,
    pub(crate) flow: Arc<Flow>,
}

/// The flow of each organization that has a formation or a sink.
pub(crate) type Flows = BTreeMap<OrgId, Reading>;

/// A node's samples.
#[derive(Default)]
pub(crate) struct Recorder {
    newest: tokio::sync::Mutex<Newest>,
    history: Mutex<BTreeMap<OrgId, VecDeque<(u64, Reading)>>>,
}

/// The latest readings.
#[derive(Default)]
struct Newest {
    /// The index of the last change that they include.
    index: u64,
    flows: Arc<Flows>,
}

impl Recorder {
    fn add(&self, at: u64, flows: &Flows) {
        let mut history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        history.retain(|org, _| flows.contains_key(org));
        for (org, reading) in flows {
            let samples = history.entry(org.clone()).or_default();
            // The clock may have jumped backward.
            samples.retain(|(earlier, _)| *earlier < at);
            // Identical samples share one allocation, so an idle organization uses little memory.
            let same = samples.back().map(|(_, last)| last).filter(|last| *last == reading);
            samples.push_back((at, same.unwrap_or(reading).clone()));
            if samples.len() > SAMPLES_KEPT {
                samples.pop_front();
            }
        }
    }

    fn series(&self, org: &OrgId, current: &Reading, since: u64) -> FlowSeries {
        let now = unix_ms();
        let history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        let samples = history.get(org).into_iter().flatten();
        let past = samples.filter(|(at, reading)| {
            (since..now).contains(at) && reading.created_at == current.created_at
        });
        let all = past.map(|(at, reading)| (*at, reading)).chain([(now, current)]);
        let points =
            all.map(|(at, reading)| FlowPoint { at, flow: Flow::clone(&reading.flow) }).collect();
        FlowSeries { org_id: org.to_string(), points }
    }
}

/// Samples and reports the event flow.
#[derive(Clone)]
pub struct EventFlow {
    store: Store,
    recorder: Arc<Recorder>,
}

impl EventFlow {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, recorder: Arc::default() }
    }

    /// Samples the flow until the future is dropped. All nodes sample at the same wall-clock times.
    pub async fn run_sampler(self) {
        loop {
            let now = unix_ms();
            let at = (now + 1).next_multiple_of(STEP_MS);
            tokio::time::sleep(Duration::from_millis(at - now)).await;
            match self.current(0).await {
                Ok(flows) => self.recorder.add(at, &flows),
                Err(error) => {
                    tracing::debug!(%error, "failed to sample the event flow")
                }
            }
        }
    }

    /// Lists the flow since `since` (Unix ms), ordered by organization, starting after `after`.
    ///
    /// # Errors
    /// The caller isn't allowed to read any sink in the requested scope.
    pub async fn list(
        &self,
        call: &Call,
        scope: Scope,
        since: u64,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<FlowSeries>>, Error> {
        scope.authorize(&call.caller, Operation::ReadSink)?;
        let index = {
            let snapshot = self.store.read(call).await?;
            scope.check_exists(snapshot.reader())?;
            snapshot.index()
        };
        let flows = self.current(index).await?;
        let visible = flows.iter().filter(|(org, _)| {
            Some(org.as_str()) > after
                && scope.is_visible(
                    &call.caller,
                    Operation::ReadSink,
                    Resource::Organization(org.as_str()),
                )
        });
        let series =
            visible.take(limit + 1).map(|(org, current)| self.recorder.series(org, current, since));
        Ok(Reply { value: Page::cut(series.collect(), limit), index })
    }

    /// Returns the flows from this node's state, which must have applied `min_index`. Reads the state only if it
    /// has changed.
    pub(crate) async fn current(&self, min_index: u64) -> Result<Arc<Flows>, Error> {
        let changes = *self.store.changes().borrow();
        let moved = changes
            .journal
            .max(changes.cursors)
            .max(changes.sinks)
            .max(changes.formations)
            .max(changes.letters);
        // Concurrent callers wait here and share one read.
        let mut newest = self.recorder.newest.lock().await;
        // A view is published shortly before its change notification.
        if newest.index < moved || changes.applied < min_index {
            let snapshot = self.store.read_local().await?;
            let index = snapshot.index();
            let read = tokio::task::spawn_blocking(move || read_flows(snapshot.reader())).await;
            *newest = Newest { index, flows: Arc::new(read.map_err(Error::internal)??) };
        }
        Ok(newest.flows.clone())
    }
}

fn read_flows(reader: &dyn Reader) -> Result<Flows, Error> {
    let mut sinks_of: BTreeMap<OrgId, Vec<_>> = BTreeMap::new();
    let (start, end) = keys::full_range();
    reader.scan(Space::Formation, &start, &end, false, &mut |key, _| {
        sinks_of.extend(keys::organization_id(key).map(|org| (org, Vec::new())));
        true
    })?;
    for sink in query::all_sinks(reader)? {
        sinks_of.entry(sink.org_id.clone()).or_default().push(sink);
    }
    let mut flows = Flows::new();
    for (org, sinks) in sinks_of {
        let mut flow = Flow { head: query::journal_bounds(reader, &org)?.last, ..Flow::default() };
        for sink in sinks {
            let cursor = query::cursor(reader, &org, &sink.sink_id)?.unwrap_or_default();
            let warnings = peat_gateway_cdc::sink_warnings(reader, &sink)?;
            let visible = SinkFlow {
                kind: sink.sink_type.name().to_owned(),
                state: SinkState::of(&sink, &cursor),
                name: sink.name,
                acknowledged: cursor.acknowledged,
                delivered: cursor.delivered,
                behind: query::cursor_lag(reader, &org, &cursor)?,
                dead_letters: cursor.letters.map_or(0, |count| count.letters),
                warnings: warnings.len() as u64,
            };
            flow.sinks.insert(sink.sink_id.to_string(), visible);
        }
        let created_at = query::organization(reader, &org)?.map_or(0, |found| found.created_at);
        flows.insert(org, Reading { created_at, flow: Arc::new(flow) });
    }
    Ok(flows)
}
