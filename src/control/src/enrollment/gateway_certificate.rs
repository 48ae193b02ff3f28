//! The gateway's own certificate in a mesh, for devices that accept only certified peers.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::Entitlement;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Certificate, Tier, permission};
use peat_gateway_state::{Actor, Envelope, query};

use super::authority::{CertificateSpec, EncryptedGenesis};
use super::certificates::{certificate, issue};
use super::{FormationRef, node_id};
use crate::{Error, Reply, Service};

impl Service {
    /// Returns the certificate of the gateway's key in a mesh if there is a valid one.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn own_certificate(
        &self,
        org: &str,
        app: &str,
        key: PublicKey,
    ) -> Result<Option<Certificate>, Error> {
        let place = FormationRef::parse(org, app)?;
        let node = node_id(&self.settings.mesh_node_name)?;
        let snapshot = self.read_newest(0).await?;
        let found = query::certificate(snapshot.reader(), &place.org, &place.app, &node)?;
        Ok(found.filter(|found| found.subject == key && found.is_valid_at(unix_ms())))
    }

    /// Returns a valid certificate for the gateway's key in a mesh. Issues a new one if there is none or it is
    /// due for renewal. Called on the leader. `actor` is recorded in the audit log.
    ///
    /// # Errors
    /// `node_id_taken` if a device has the gateway's node name; `key_revoked`, `quota_exceeded`,
    /// `key_provider_unavailable`.
    pub async fn certify_itself(
        &self,
        org: &str,
        app: &str,
        key: PublicKey,
        actor: Actor,
    ) -> Result<Certificate, Error> {
        let current = self.own_certificate(org, app, key).await?;
        if let Some(current) = current.filter(|current| !current.is_due_at(unix_ms())) {
            return Ok(current);
        }
        let place = FormationRef::parse(org, app)?;
        let (validity_ms, sealed) = {
            let snapshot = self.read_newest(0).await?;
            let formation = place.formation(&snapshot)?;
            let validity_ms = formation.enrollment_settings().certificate_validity_ms;
            (validity_ms, EncryptedGenesis::of(&place, &formation, &snapshot)?)
        };
        let wanted = CertificateSpec {
            subject: key,
            node_id: node_id(&self.settings.mesh_node_name)?,
            tier: Tier::Enterprise,
            // The gateway relays nothing, but devices expect a certificate to carry some permission.
            permissions: permission::RELAY | permission::EMERGENCY,
            validity_ms,
        };
        let (_, signed) = self.sign(sealed, Some(wanted), None).await?;
        let signed = signed.ok_or_else(|| Error::internal("nothing was signed"))?;
        let command = issue(place, signed, Entitlement::Operator);
        let Reply { value, .. } =
            certificate(self.propose_envelope(&Envelope::new(actor, command)).await?)?;
        Ok(value)
    }
}
