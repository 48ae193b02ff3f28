//! Moves an organization to a new cluster (ADR 0007).

use std::sync::Arc;

use peat_gateway_api_types::{MoveState, MoveView};
use peat_gateway_state::command::{Command, MoveOrganization, MoveStep};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::restore_state;
use peat_gateway_state::record::{Relocation, RelocationPhase};
use peat_gateway_state::rejection::{Message, StoredRejection};
use peat_gateway_state::{ReadError, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::backups::snapshot::audit_snapshot;
use crate::rejections::RejectionLog;
use crate::store::Store;
use crate::{
    Call, Cluster, Error, READ_TIMEOUT, Reply, Snapshot, SnapshotSource, existing_organization,
    org_id,
};

/// Takes the steps of a move, on its source and on its target.
#[derive(Clone)]
pub struct Moves {
    store: Store,
    cluster: Arc<dyn Cluster>,
    rejections: RejectionLog,
}

impl Moves {
    pub(crate) fn new(store: Store, cluster: Arc<dyn Cluster>, rejections: RejectionLog) -> Self {
        Self { store, cluster, rejections }
    }

    /// Returns the state of an organization's move.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str) -> Result<Reply<MoveView>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        let snapshot = self.store.read(call).await?;
        let org = org_id(org)?;
        existing_organization(&snapshot, &org)?;
        Ok(Reply { value: view(&snapshot, &org)?.0, index: snapshot.index() })
    }

    /// Takes a step. Only the response to a handover has the release code.
    ///
    /// # Errors
    /// `not_found`, `move_conflict`, `invalid_move_code`, `version_not_enabled`, and `approval_required` for the first
    /// step if the two-person rule is enabled.
    pub async fn step(
        &self,
        call: &Call,
        org: &str,
        step: MoveStep,
    ) -> Result<Reply<MoveView>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        // A move releases one cluster, and takes the organization from another.
        authorize(&call.caller, Operation::ReleaseCluster, Resource::Platform)?;
        authorize(&call.caller, Operation::DeleteOrganization, Resource::Platform)?;
        let org = org_id(org)?;
        let is_handover = matches!(step, MoveStep::HandOver { .. });
        // The target would start without what the log has, and wouldn't say so.
        if matches!(step, MoveStep::Begin)
            && restore_state(self.store.read_local().await?.reader())?.awaits_log
        {
            return Err(StoredRejection::from(Message::RecoveryLogMissing).render().into());
        }
        let command = Command::MoveOrganization(MoveOrganization::new(org.clone(), step));
        let index = self.store.propose(call, command).await?.index;
        let (mut value, release_code) = view(&self.store.read_since(index).await?, &org)?;
        value.release_code = release_code.filter(|_| is_handover);
        Ok(Reply { value, index })
    }

    /// Returns the snapshot that carries a stopped organization, ready to be written.
    ///
    /// # Errors
    /// `not_found`, or `move_conflict` unless the organization has stopped in this cluster.
    pub async fn export(&self, call: &Call, org: &str) -> Result<Reply<SnapshotSource>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        authorize(&call.caller, Operation::SaveSnapshot, Resource::Platform)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let org = org_id(org)?;
        existing_organization(&snapshot, &org)?;
        let stored = query::relocation(snapshot.reader(), &org)?;
        if !stored.as_ref().is_some_and(Relocation::is_exportable) {
            let message = if stored.is_some_and(|one| one.is_pruned) {
                Message::OrganizationHandedOver { org }
            } else {
                Message::MoveNotStopped { org }
            };
            return Err(StoredRejection::from(message).render().into());
        }
        let target = format!("GET /orgs/{org}/move/snapshot");
        let source = self.cluster.snapshot_of(org, snapshot.index(), READ_TIMEOUT).await?;
        let source = source.ok_or_else(|| Error::internal("this node has no store"))?;
        audit_snapshot(&self.rejections, call, &target).await;
        Ok(Reply { index: source.index, value: source })
    }
}

/// Returns an organization's move, and its release code if it has been handed over.
fn view(snapshot: &Snapshot, org: &OrgId) -> Result<(MoveView, Option<String>), Error> {
    let mut view = MoveView::default();
    let Some(stored) = query::relocation(snapshot.reader(), org)? else { return Ok((view, None)) };
    let Relocation { source, began_at, phase, .. } = stored;
    view.began_at = Some(began_at);
    view.source = Some(hex::encode(source));
    let (state, target) = match phase {
        RelocationPhase::Stopping => (MoveState::Stopping, None),
        RelocationPhase::Stopped => (MoveState::Stopped, None),
        RelocationPhase::HandedOver(target) => (MoveState::HandedOver, Some(target)),
        _ => (
            MoveState::Arrived,
            query::settings(snapshot.reader())?.map(|settings| settings.cluster_id),
        ),
    };
    view.revoked_at = stored.revoked_at;
    view.state = state;
    view.target = target.map(hex::encode);
    view.receipt = target.map(|target| stored.receipt(target));
    Ok((
        view,
        target.filter(|_| state == MoveState::HandedOver).map(|target| stored.release_code(target)),
    ))
}

/// Whether an owner's forwarder and notifiers must wait, because another cluster may take them over.
pub(crate) fn is_moving(reader: &dyn Reader, owner: Option<&OrgId>) -> Result<bool, ReadError> {
    owner.map_or(Ok(false), |org| Ok(query::relocation(reader, org)?.is_some()))
}
