//! A restored cluster: what its backup can't know, and its release.
//!
//! A backup doesn't know what was revoked, used up, closed or deleted after it was made, and sinks
//! have had later events. So a restored cluster neither delivers nor observes meshes until an
//! operator releases it.

use peat_gateway_state::command::{RELEASE_FROM, UpdateSettings};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::{ClusterOrigin, EnrollmentPolicy};
use peat_gateway_state::{Command, query};

use super::access::{Operation, Resource, authorize};
use super::{Call, Error, Reply, Service, Snapshot};

/// Most formations that are named one by one.
const NAMED_MAX: usize = 10;

/// The origin of a restored cluster, with warnings for the operator.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The record that the restore wrote into the state.
    pub origin: ClusterOrigin,
    /// Warnings about possible changes since the backup, a sentence each; empty once the cluster is
    /// released.
    pub unknown: Vec<String>,
}

impl Service {
    /// Returns the origin of a restored cluster; `None` for any other cluster.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn restored(&self, call: &Call) -> Result<Option<Restored>, Error> {
        authorize(&call.caller, Operation::ReadCluster, Resource::Platform)?;
        let snapshot = self.read_here().await?;
        let Some(origin) = query::origin(snapshot.reader())? else { return Ok(None) };
        let unknown = match origin.is_held {
            Some(true) => unknown(&snapshot)?,
            _ => Vec::new(),
        };
        Ok(Some(Restored { origin, unknown }))
    }

    /// Lets a restored cluster deliver and observe meshes. Idempotent.
    ///
    /// # Errors
    /// `upgrade_held_back` where a member's build is too old for it.
    pub async fn release_restored(&self, call: &Call) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        if self.cluster_version() < RELEASE_FROM {
            // The backup may be of an older cluster, whose nodes are not part of this one.
            self.finish_upgrade(call, Vec::new()).await?;
        }
        let release = UpdateSettings { releases_restored: Some(true), ..UpdateSettings::default() };
        let reply = self.propose(call, Command::UpdateSettings(release)).await?;
        Ok(reply.map(drop))
    }
}

/// Lists the settings of admission and delivery that may have changed after the backup was made.
fn unknown(snapshot: &Snapshot) -> Result<Vec<String>, Error> {
    let reader = snapshot.reader();
    let sinks = query::all_sinks(reader)?.iter().filter(|sink| sink.enabled).count();
    let mut certificates = 0_u64;
    let mut open = Vec::new();
    let mut after: Option<OrgId> = None;
    loop {
        let organizations = query::organizations(reader, after.as_ref(), 100)?;
        let Some(last) = organizations.last() else { break };
        after = Some(last.org_id.clone());
        for organization in &organizations {
            let org = &organization.org_id;
            for formation in query::formations(reader, org, None::<&AppId>, usize::MAX)? {
                let counters = query::enrollment_counters(reader, org, &formation.app_id)?;
                certificates += u64::from(counters.certificates);
                if formation.enrollment_policy == EnrollmentPolicy::Open {
                    open.push(format!("{org}/{}", formation.app_id));
                }
            }
        }
    }
    let mut unknown = Vec::new();
    if certificates > 0 {
        unknown.push(format!(
            "which of {certificates} certificates were revoked since: revoke them again"
        ));
    }
    if !open.is_empty() {
        let more = open.len().saturating_sub(NAMED_MAX);
        open.truncate(NAMED_MAX);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        unknown.push(format!(
            "whether these formations, open to anyone here, were closed since: {}{more}",
            open.join(", ")
        ));
    }
    if sinks > 0 {
        unknown.push(format!(
            "which of {sinks} enabled sinks were changed or deleted since, and what they have got: events after the \
             backup may come again"
        ));
    }
    unknown.push(
        "which organisations, formations and settings were changed or deleted since".to_owned(),
    );
    Ok(unknown)
}
