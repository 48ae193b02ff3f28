//! Responds to a leader that runs release 0.1.1, during a rolling upgrade.
//!
//! That leader compares only probes. This node therefore offers to take over only if the rest of the rule holds too, as far
//! as the replicated state shows.

use peat_gateway_cdc::sinks::{Kind, Settings};
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::{ReadError, Reader, query};
use serde::Deserialize;

use super::choice::is_leader_chosen;
use super::examiner::Examiner;
use super::rule::{Evidence, Target};
use super::search::BATCH_TARGETS_MAX;

/// The query. Its response is one boolean per target, or null from a node that shouldn't lead.
#[derive(Deserialize)]
pub(super) struct Query {
    reaches: Vec<QueriedTarget>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum QueriedTarget {
    Sink { org: String, id: String },
    Formation { org: String, app: String },
}

/// Returns the response to the query.
pub(super) async fn respond(examiner: &Examiner, query: Query) -> Option<Vec<bool>> {
    if !examiner.may_lead() || examiner.has_yielded() || examiner.read(is_leader_chosen).await? {
        return None;
    }
    let targets: Vec<Target> = query.reaches.into_iter().map(Target::from).collect();
    let queried = targets.clone();
    let is_comparable = examiner.read(move |view| {
        queried
            .iter()
            .map(|target| is_probed_by_leader(view, target))
            .collect::<Result<Vec<_>, _>>()
    });
    let is_comparable = is_comparable.await?;
    let queried = targets.clone();
    let required = examiner.read(move |view| required_targets(view, &queried)).await?;
    // The leader doesn't wait for more than one batch.
    if required.len() > BATCH_TARGETS_MAX {
        return None;
    }
    let (evidence, of_required) =
        tokio::join!(examiner.examine(&targets, &[]), examiner.examine(&required, &[]));
    offer(&evidence?, &is_comparable, &of_required?)
}

/// Returns which of the queried targets this node claims to reach, or `None` if it must not take over.
pub(super) fn offer(
    evidence: &[Evidence],
    is_comparable: &[bool],
    of_required: &[Evidence],
) -> Option<Vec<bool>> {
    let lacks_required = of_required.iter().any(|evidence| *evidence < Evidence::Passed);
    if lacks_required || evidence.contains(&Evidence::LocalFailure) {
        return None;
    }
    let mut reached = Vec::new();
    for (evidence, is_comparable) in evidence.iter().zip(is_comparable) {
        reached.push(*is_comparable && *evidence == Evidence::Passed);
    }
    Some(reached)
}

impl From<QueriedTarget> for Target {
    fn from(target: QueriedTarget) -> Self {
        match target {
            QueriedTarget::Sink { org, id } => Self::Sink { org, id },
            QueriedTarget::Formation { org, app } => Self::Fleet { org, app },
        }
    }
}

/// The leader takes a sink that names no server for unreachable. Reaching it would look like an advantage.
fn is_probed_by_leader(view: &dyn Reader, target: &Target) -> Result<bool, ReadError> {
    let Target::Sink { org, id } = target.clone() else { return Ok(true) };
    let sink = query::sink(view, &OrgId::from_trusted(org), &SinkId::from_trusted(id))?;
    let settings = sink.and_then(|sink| Settings::read(&sink.sink_type).ok());
    Ok(settings.is_some_and(|settings| !settings.hosts().is_empty()))
}

/// Returns the queried formations' endpoints, and those of their devices that the leader has recorded as connected.
fn required_targets(view: &dyn Reader, targets: &[Target]) -> Result<Vec<Target>, ReadError> {
    let epoch = query::epoch(view)?.map(|record| record.epoch);
    let mut required = Vec::new();
    for formation in query::active_formations(view)? {
        let org = formation.org_id.to_string();
        let app = formation.app_id.to_string();
        if !targets.contains(&Target::Fleet { org: org.clone(), app: app.clone() }) {
            continue;
        }
        required.push(Target::Endpoint { org: org.clone(), app: app.clone() });
        for peer in query::peers(view, &formation.org_id, &formation.app_id)? {
            if peer.link.is_some_and(|link| Some(link.epoch) == epoch) {
                required.push(Target::Device {
                    org: org.clone(),
                    app: app.clone(),
                    id: peer.peer_id,
                });
            }
        }
    }
    Ok(required)
}
