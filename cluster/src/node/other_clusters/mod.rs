//! Prevents an accidental second cluster. (ADR 0006)
//!
//! ```text
//!  evidence of another cluster ─┬─ the node has data ──► a problem; it keeps serving
//!                               └─ the node is empty ──► a problem; it creates no cluster, isn't ready and
//!                                                        rejects writes, until it joins or an operator consents
//! ```
//!
//! [`survey`] queries the peers, and [`consent`] keeps the operator's decisions.

pub(crate) mod consent;
mod handle;
pub(super) mod survey;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::query;
use peat_gateway_state::query::{is_held, predecessors};

use super::core::Core;
use crate::evidence::{Finding, ShortClusterId, Source};

/// How long a node listens for calls before it creates a cluster alone. Every member pings the others each second.
const LISTEN_TIME: Duration = Duration::from_millis(1_500);
/// Maximum number of findings that a message describes. The remedy names all clusters.
const DESCRIBED_MAX: usize = 4;

/// Returns the problem, if there is evidence of another cluster.
fn problem(core: &Core) -> Option<Diagnosis> {
    diagnose(core).filter(|_| !is_joining(core))
}

/// Whether this node is on its way into the cluster that it has evidence of.
fn is_joining(core: &Core) -> bool {
    match core.cluster_id() {
        // Without a membership, its only peers are those in its settings, and it joins their cluster.
        None => findings(core).iter().any(|finding| matches!(finding.source, Source::Peer(_))),
        // It learns the cluster's predecessors only with the state.
        Some(_) => matches!(query::settings(&core.store.view()), Ok(None)),
    }
}

/// Returns why this node must neither create a cluster nor serve: it is empty, and there is evidence of another cluster.
pub(super) fn objection(core: &Core) -> Option<Diagnosis> {
    is_empty(core).then(|| diagnose(core)).flatten()
}

/// Checks that this node may become an initial member now. The error completes "bootstrap is waiting for".
pub(super) fn check_may_create(core: &Core, is_alone: bool) -> Result<(), &'static str> {
    if !is_empty(core) {
        return Ok(());
    }
    let state = &core.other_clusters;
    let uptime = core.started.elapsed();
    // This is read before the findings, so that a listing that arrives in between isn't missed.
    let awaits_listing = !state.evidence.has_listed_backups();
    // Here even this node's own ID counts: if that cluster already exists, the node is joining it.
    if !state.evidence.findings(&[], true, Instant::now()).is_empty() {
        return Err("an operator");
    }
    if awaits_listing && uptime < state.listing_timeout {
        return Err(
            "a listing of PEAT_BACKUP_DIR, which may have an existing cluster's backups; check that it is mounted and readable",
        );
    }
    if is_alone && state.has_listener && uptime < LISTEN_TIME {
        return Err("a moment, in case members of an existing cluster call this node");
    }
    Ok(())
}

/// Describes what a bootstrap is waiting for, and adds any evidence with its remedy.
pub(super) fn describe_wait(core: &Core, missing: &str) -> String {
    match objection(core) {
        Some(objection) => format!("bootstrap is waiting for {missing}; {objection}"),
        None => format!("bootstrap is waiting for {missing}"),
    }
}

/// Whether this node started without a log, hasn't joined an existing cluster, and has no organization.
///
/// Evidence can arrive after the node has created a cluster, for example if the other members boot later.
fn is_empty(core: &Core) -> bool {
    let may_be_empty = &core.other_clusters.may_be_empty;
    if !may_be_empty.load(Ordering::Relaxed) {
        return false;
    }
    // The initial members are the first log entry.
    let has_joined = core.membership().log_id().is_some_and(|id| id.index > 0);
    let organizations = query::organizations(&core.store.view(), None, 1);
    let is_empty = !has_joined && organizations.is_ok_and(|found| found.is_empty());
    may_be_empty.fetch_and(is_empty, Ordering::Relaxed);
    is_empty
}

fn findings(core: &Core) -> Vec<Finding> {
    let view = core.store.view();
    // If the state can't be read, a predecessor is reported rather than another cluster overlooked.
    let lineage = predecessors(&view).unwrap_or_default().into_iter().chain(core.cluster_id());
    let lineage: Vec<_> = lineage.map(ShortClusterId::of).collect();
    let mut findings =
        core.other_clusters.evidence.findings(&lineage, is_empty(core), Instant::now());
    // Only its release decides which earlier replacements a restored cluster continues. Until then it saves no backups.
    if matches!(is_held(&view), Ok(true)) {
        findings.retain(|finding| finding.source != Source::Backups);
    }
    findings
}

fn diagnose(core: &Core) -> Option<Diagnosis> {
    let findings = findings(core);
    if findings.is_empty() {
        return None;
    }
    let described: Vec<_> = findings.iter().take(DESCRIBED_MAX).map(Finding::to_string).collect();
    let described = described.join(", and ");
    let clusters: BTreeSet<_> = findings.iter().map(|finding| finding.cluster).collect();
    let consent = format!(
        "if this is meant to be a separate cluster, run `peat-gateway cluster init --ignore-cluster {}` against this node",
        ShortClusterId::list(&clusters)
    );
    let own = core.cluster_id().map(ShortClusterId::of);
    if let Some(own) = own.filter(|_| !is_empty(core)) {
        let cause = format!("this node belongs to cluster {own}, but {described}");
        let remedy = format!(
            "clusters are never merged: keep one, and let the other's nodes join it with empty data directories, or \
             correct this node's peer addresses or PEAT_BACKUP_DIR; {consent}"
        );
        return Some(Diagnosis::new(cause, remedy));
    }
    let join = match own {
        None => "run `peat-gateway cluster join MEMBER:PORT` against this node",
        Some(_) => "stop this node, move its data directory aside, and start it with PEAT_JOIN",
    };
    let cause = format!("this node is empty, but {described}");
    let remedy = format!(
        "to rejoin that cluster, {join}; if all its disks are lost, stop this node, and run `peat-gateway snapshot \
         restore` with an empty data directory; {consent}"
    );
    Some(Diagnosis::new(cause, remedy))
}
