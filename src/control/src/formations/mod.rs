//! Formation management. A formation's genesis is encrypted before it is proposed.

mod confirmation;
mod create;
mod credentials;
mod hosts;
mod imported;
mod joining;
pub mod mesh_address;
pub mod port_range;
mod ports;
pub(crate) mod rotation;
mod rotation_status;
mod settings;
mod shared_port;
mod static_peers;
mod transfers;

use std::sync::{Arc, OnceLock};

use peat_gateway_api_types::{EnrollmentBody, FormationSpec, SpecUsage};
use peat_gateway_host::live::Live;
use peat_gateway_keys::Keyring;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::command::{DeleteFormation, SendDeletions, UpdateFormation};
use peat_gateway_state::ids::{AppId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{EnrollmentSettings, Formation, FormationStatus, MeshAccess};
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;
use peat_gateway_state::{Command, Outcome, ReadError, Reader, query};

pub use self::credentials::{MeshCredentials, SharedKey};
pub use self::ports::BoundPorts;
use self::static_peers::check_static_peers;
use crate::access::{Operation, Resource, authorize};
use crate::cluster::vitals::Nodes;
use crate::devices::names::NameCache;
use crate::devices::{disconnections, passing};
use crate::formations::mesh_address::MeshAddresses;
use crate::requests::specs::check_usage;
use crate::requests::unit_checks::check_enrollment;
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, app_id, org_id, unexpected};

/// Maximum number of attempts for an update that conflicts with concurrent updates.
const UPDATE_ATTEMPTS_MAX: usize = 8;

/// Manages formations and exports their mesh credentials.
#[derive(Clone)]
pub struct Formations {
    store: Store,
    keyring: Keyring,
    mesh_node_name: Arc<str>,
    mesh_addresses: Arc<MeshAddresses>,
    shared_port: Arc<OnceLock<MeshAddresses>>,
    ports: BoundPorts,
    outbound: Live<Policy>,
    interfaces: Arc<hosts::Interfaces>,
    identities: Arc<joining::Identities>,
    pub(crate) names: NameCache,
}

impl Formations {
    pub(crate) fn new(
        store: Store,
        keyring: Keyring,
        mesh_node_name: Arc<str>,
        mesh_addresses: Arc<MeshAddresses>,
        nodes: Nodes,
        outbound: Live<Policy>,
    ) -> Self {
        Self {
            ports: BoundPorts::new(store.clone(), nodes),
            interfaces: Arc::default(),
            identities: Arc::default(),
            names: NameCache::new(store.clone(), keyring.clone()),
            store,
            keyring,
            mesh_node_name,
            mesh_addresses,
            outbound,
            shared_port: Arc::default(),
        }
    }

    /// Whether a key is a passing client without outstanding documents, so that no contact is expected of it.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn is_passing_client(
        &self,
        reader: &dyn Reader,
        formation: &Formation,
        key: &PublicKey,
    ) -> Result<bool, ReadError> {
        let peer = query::peer(reader, &formation.org_id, &formation.app_id, &key.to_string())?;
        Ok(passing::known_outstanding(reader, formation, key, peer.as_ref())? == 0
            && !self.names.has_name(formation, key)
            && passing::is_passing(reader, formation, key, peer.as_ref())?)
    }

    /// Lists an organization's formations, ordered by ID, starting after `after`.
    ///
    /// # Errors
    /// `not_found` if the organization doesn't exist.
    pub async fn list(
        &self,
        call: &Call,
        org: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Formation>>, Error> {
        let access = (call, Operation::ReadFormation);
        let page = (after.map(AppId::from_trusted), limit);
        let own = call.caller.formations(Operation::ReadFormation, org);
        if own.is_empty() || call.caller.may(Operation::ReadFormation, Resource::Organization(org))
        {
            return self.store.page_of_organization(access, org, page, query::formations).await;
        }
        let org = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        let own = own.into_iter().filter(|app| Some(*app) > page.0.as_ref());
        let found =
            own.filter_map(|app| query::formation(snapshot.reader(), &org, app).transpose());
        let found = found.take(limit + 1).collect::<Result<_, _>>()?;
        Ok(Reply { value: Page::cut(found, limit), index: snapshot.index() })
    }

    /// Returns a formation.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str, app: &str) -> Result<Reply<Formation>, Error> {
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let snapshot = self.store.read(call).await?;
        let found = query::formation(snapshot.reader(), &org_id(org)?, &app_id(app)?)?;
        let value = found.ok_or_else(|| Error::not_found("formation", app))?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Updates a formation.
    ///
    /// # Errors
    /// `invalid_body`, `not_found`, `precondition_failed`, `invalid_static_peers`, `implausible_value`,
    /// `confirmation_required`, `shared_port_unsupported`.
    pub async fn update(
        &self,
        call: &Call,
        ids: (&str, &str),
        expected_revision: Option<u64>,
        changes: FormationSpec,
    ) -> Result<Reply<Formation>, Error> {
        check_usage(&changes, SpecUsage::Update)?;
        let (org, app) = ids;
        self.change(call, org, app, expected_revision, changes, None).await
    }

    /// Suspends or resumes a formation.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn set_status(
        &self,
        call: &Call,
        ids: (&str, &str),
        expected_revision: Option<u64>,
        status: FormationStatus,
    ) -> Result<Reply<Formation>, Error> {
        let (org, app) = ids;
        self.change(call, org, app, expected_revision, FormationSpec::default(), Some(status)).await
    }

    async fn change(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        changes: FormationSpec,
        status: Option<FormationStatus>,
    ) -> Result<Reply<Formation>, Error> {
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        if changes.enrollment_policy.is_some() || changes.enrollment.is_some() {
            authorize(&call.caller, Operation::ChangeAdmission, Resource::Formation(org, app))?;
        }
        check_static_peers(changes.static_peers.as_deref().unwrap_or_default())?;
        let access =
            changes.enrollment.and_then(|changed| changed.mesh_access).map(MeshAccess::from);
        let static_peers = changes.static_peers.as_deref().unwrap_or_default();
        if let Err(unsupported) = shared_port::check_settings(access, static_peers) {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let found = query::formation(snapshot.reader(), &org_id(org)?, &app_id(app)?)?;
            if found.is_some_and(|formation| formation.uses_shared_port()) {
                return Err(unsupported);
            }
        }
        self.authorize_static_peers(call, &org_id(org)?, &app_id(app)?, static_peers).await?;
        let mut command = UpdateFormation {
            org_id: org_id(org)?,
            app_id: app_id(app)?,
            expected_revision,
            enrollment_policy: changes.enrollment_policy.map(Into::into),
            status,
            static_peers: changes.static_peers,
            enrollment: None,
        };
        let Some(changed) = changes.enrollment else {
            return formation(self.store.propose(call, Command::UpdateFormation(command)).await?);
        };
        let mut attempt = 1;
        loop {
            // The command carries all settings, so omitted ones are copied from the current
            // formation.
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let found = query::formation(snapshot.reader(), &command.org_id, &command.app_id)?;
            let present = found.ok_or_else(|| Error::not_found("formation", app))?;
            let settings = merge_enrollment(changed, present.enrollment_settings());
            check_enrollment(Some(&settings))?;
            if let Some(access) = access.filter(|_| changes.disconnect_devices != Some(true)) {
                disconnections::require_none(snapshot.reader(), &present, access)?;
            }
            command.enrollment = Some(settings);
            command.expected_revision = expected_revision.or(Some(present.revision));
            let proposed = Command::UpdateFormation(command.clone());
            match self.store.propose(call, proposed).await {
                // Another request changed the formation since the read.
                Err(error)
                    if error.code == code::PRECONDITION_FAILED
                        && expected_revision.is_none()
                        && attempt < UPDATE_ATTEMPTS_MAX =>
                {
                    attempt += 1;
                }
                decided => return formation(decided?),
            }
        }
    }

    /// Deletes a formation with its genesis, peers and documents. Its events remain in the journal.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn delete(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        self.propose_deletion(call, org, app, expected_revision, None).await
    }

    /// Deletes a formation, and sends the sinks a deletion for each document instead of the events that they are owed.
    ///
    /// # Errors
    /// As for [`Formations::delete`].
    pub async fn delete_everywhere(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        if self.store.cluster_version() >= SAFE_DEFAULTS_FROM {
            return self.propose_deletion(call, org, app, expected_revision, Some(true)).await;
        }
        self.delete(call, org, app, expected_revision).await?;
        // The key is for the deletion, of which this would otherwise look like a retry.
        self.send_deletions(&Call { idempotency: None, ..call.clone() }, org, app).await
    }

    async fn propose_deletion(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        sends_deletions: Option<bool>,
    ) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::DeleteFormation, Resource::Formation(org, app))?;
        let command = DeleteFormation {
            org_id: org_id(org)?,
            app_id: app_id(app)?,
            expected_revision,
            sends_deletions,
        };
        let reply = self.store.propose(call, Command::DeleteFormation(command)).await?;
        Ok(reply.map(|_| ()))
    }

    /// Sends the sinks a deletion for each document that a deleted formation had. Has no effect the second time.
    ///
    /// # Errors
    /// `organization_not_found`, `version_not_enabled`.
    pub async fn send_deletions(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::DeleteFormation, Resource::Formation(org, app))?;
        let org = org_id(org)?;
        let app = app_id(app)?;
        if query::formation(self.store.read_linearizable(0).await?.reader(), &org, &app)?.is_some()
        {
            let detail = format!(
                "could not send the deletions of the formation '{app}', because it still exists; delete it first"
            );
            return Err(Error::new(Kind::Conflict, "formation_exists", detail));
        }
        let command = Command::SendDeletions(SendDeletions::new(org, app));
        Ok(self.store.propose(call, command).await?.map(drop))
    }

    /// Returns the addresses at which devices reach the gateway in their meshes.
    pub fn mesh_addresses(&self) -> &MeshAddresses {
        &self.mesh_addresses
    }

    /// Returns the ports that the leader has bound.
    pub fn bound_ports(&self) -> &BoundPorts {
        &self.ports
    }
}

fn formation(reply: Reply<Outcome>) -> Result<Reply<Formation>, Error> {
    match reply.value {
        Outcome::Formation(value) => Ok(Reply { value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}

/// Applies changes to a formation's enrollment settings. An omitted field keeps its value.
pub(crate) fn merge_enrollment(
    changes: EnrollmentBody,
    present: EnrollmentSettings,
) -> EnrollmentSettings {
    EnrollmentSettings {
        certificate_validity_ms: changes
            .certificate_validity_ms
            .unwrap_or(present.certificate_validity_ms),
        shares_secret: changes.shares_secret.unwrap_or(present.shares_secret),
        mesh_access: changes.mesh_access.map(MeshAccess::from).or(present.mesh_access),
        adopts_certificates: changes.adopts_certificates.or(present.adopts_certificates),
        unsigned_until: changes.unsigned_until.or(present.unsigned_until).filter(|at| *at != 0),
    }
}
