//! The gateway's own certificate in a mesh, for devices that accept only certified peers.

use std::sync::Arc;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::Entitlement;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Certificate, Tier, permission};
use peat_gateway_state::{Actor, Envelope, query};

use super::authority::{CertificateSpec, EncryptedGenesis};
use super::certificates::{certificate, issue};
use super::{Authority, FormationRef, node_id};
use crate::store::Store;
use crate::{Error, Reply};

/// Maintains the gateway's own certificate in each mesh.
#[derive(Clone)]
pub struct GatewayCertificates {
    store: Store,
    authority: Authority,
    mesh_node_name: Arc<str>,
}

impl GatewayCertificates {
    pub(crate) fn new(store: Store, authority: Authority, mesh_node_name: Arc<str>) -> Self {
        Self { store, authority, mesh_node_name }
    }

    /// Returns the certificate of the gateway's key in a mesh if there is a valid one.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn get(
        &self,
        org: &str,
        app: &str,
        key: PublicKey,
    ) -> Result<Option<Certificate>, Error> {
        let scope = FormationRef::parse(org, app)?;
        let node = node_id(&self.mesh_node_name)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let found = query::certificate(snapshot.reader(), &scope.org, &scope.app, &node)?;
        Ok(found.filter(|found| found.subject == key && found.is_valid_at(unix_ms())))
    }

    /// Returns a valid certificate for the gateway's key in a mesh. Issues a new one if there is none or it is
    /// due for renewal. Called on the leader. `actor` is recorded in the audit log.
    ///
    /// # Errors
    /// `node_id_taken` if a device has the gateway's node name; `key_revoked`, `quota_exceeded`,
    /// `key_provider_unavailable`.
    pub async fn get_or_issue(
        &self,
        org: &str,
        app: &str,
        key: PublicKey,
        actor: Actor,
    ) -> Result<Certificate, Error> {
        let current = self.get(org, app, key).await?;
        if let Some(current) = current.filter(|current| !current.is_due_at(unix_ms())) {
            return Ok(current);
        }
        let scope = FormationRef::parse(org, app)?;
        let (validity_ms, sealed) = {
            let snapshot = self.store.read_linearizable(0).await?;
            let formation = scope.formation(&snapshot)?;
            let validity_ms = formation.enrollment_settings().certificate_validity_ms;
            (validity_ms, EncryptedGenesis::of(&scope, &formation, &snapshot)?)
        };
        let wanted = CertificateSpec {
            subject: key,
            node_id: node_id(&self.mesh_node_name)?,
            tier: Tier::Enterprise,
            // The gateway relays nothing, but devices expect a certificate to carry some permission.
            permissions: permission::RELAY | permission::EMERGENCY,
            validity_ms,
        };
        let (_, signed) = self.authority.sign(sealed, Some(wanted), None).await?;
        let signed = signed.ok_or_else(|| Error::internal("nothing was signed"))?;
        let command = issue(scope, signed, Entitlement::Operator);
        let Reply { value, .. } =
            certificate(self.store.propose_envelope(&Envelope::new(actor, command)).await?)?;
        Ok(value)
    }
}
