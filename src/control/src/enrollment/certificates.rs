//! The inventory of certificates: issued by operators, registered, renewed by their holders, revoked.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_state::command::{
    Entitlement, IssueCertificate, RenewCertificate, RevokeCertificate, SignedCertificate,
};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{Certificate, Formation, Revocation, Tier};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, query};

use super::attempts::Asker;
use super::authority::{Mesh, Sealed, Wanted};
use super::proof::{Claim, Proof, Purpose};
use super::{Place, check_new_name, node_id, tier_from_wire, validity};
use crate::access::{Operation, Resource, authorize};
use crate::meant::check_validity;
use crate::{Call, Error, Page, Reply, Service, unexpected};

/// An operator's request to certify a key.
#[derive(Clone, Debug)]
pub struct NewCertificate {
    /// The node id to certify, which must not belong to another key.
    pub node_id: String,
    /// The public key to certify.
    pub key: PublicKey,
    /// The tier that the certificate grants.
    pub tier: Tier,
    /// The permissions to certify, as bits on the mesh's wire.
    pub permissions: u8,
    /// How long the certificate is valid, ms; 0 is for ever, and `None` takes the formation's
    /// setting.
    pub validity_ms: Option<u64>,
}

/// A device's request to renew its certificate.
#[derive(Clone, Debug)]
pub struct Renewal {
    /// The organisation's id.
    pub org: String,
    /// The formation's id.
    pub app: String,
    /// The certificate that the device has.
    pub certificate: Vec<u8>,
    /// The device's proof of holding the certificate's key.
    pub proof: Proof,
    /// The device's address without port, by which refusals are counted.
    pub source: String,
    /// The request's id, for logs and the audit log.
    pub request_id: String,
}

/// The details of a revocation: its reason, its key, and whether the node is ejected.
#[derive(Clone, Debug, Default)]
pub struct Revoking {
    /// The operator's reason, which is kept with the revocation.
    pub reason: String,
    /// Whether the certificates that the key signed are revoked too, transitively.
    pub eject: bool,
    /// A present or former key of the node id; `None` means the present key.
    pub key: Option<PublicKey>,
}

impl Service {
    /// Returns a formation's certificates by node id, starting behind `after`; expired and revoked
    /// ones are among them for 30 days.
    ///
    /// # Errors
    /// `not_found` where there is no such formation.
    pub async fn certificates(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Certificate>>, Error> {
        let asked = (call, Operation::ReadCertificate);
        let page = (after.map(MeshNodeId::from_trusted), limit);
        self.page_of_formation(asked, (org, app), page, query::certificates).await
    }

    /// Returns at most `limit` valid certificates that expire within a time, the next one first.
    ///
    /// # Errors
    /// `not_found` where there is no such formation.
    pub async fn expiring_certificates(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        within_ms: u64,
        limit: usize,
    ) -> Result<Reply<Vec<Certificate>>, Error> {
        authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
        let place = Place::parse(org, app)?;
        let snapshot = self.read(call).await?;
        place.formation(&snapshot)?;
        let now = unix_ms();
        let until = now.saturating_add(within_ms);
        let Place { org, app } = &place;
        let value = query::certificates_expiring(snapshot.reader(), org, app, now, until, limit)?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Returns a mesh node's newest certificate.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn certificate(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        node: &str,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
        let place = Place::parse(org, app)?;
        let snapshot = self.read(call).await?;
        place.formation(&snapshot)?;
        let Place { org, app } = &place;
        let node_id = MeshNodeId::from_trusted(node);
        let value = query::certificate(snapshot.reader(), org, app, &node_id)?
            .ok_or_else(|| Error::not_found("certificate of", node))?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Issues or reissues a key's certificate at an operator's request.
    ///
    /// # Errors
    /// `invalid_node_id`, `node_id_taken`, `key_taken`, `key_revoked`, `quota_exceeded`,
    /// `formation_suspended`, `key_provider_unavailable`.
    pub async fn issue_certificate(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        new: NewCertificate,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        let place = Place::parse(org, app)?;
        let node_id = node_id(&new.node_id)?;
        check_validity("/certificate_validity_ms", new.validity_ms)?;
        let (validity_ms, sealed) = {
            let snapshot = self.read_newest(call.consistency.min_index).await?;
            let formation = place.formation(&snapshot)?;
            let Place { org, app } = &place;
            let present = query::certificate(snapshot.reader(), org, app, &node_id)?;
            if present.is_none_or(|present| present.subject != new.key) {
                check_new_name(&node_id)?;
            }
            let settings = formation.enrollment_settings();
            let validity_ms = new.validity_ms.unwrap_or(settings.certificate_validity_ms);
            (validity_ms, Sealed::of(&place, &formation, &snapshot)?)
        };
        let NewCertificate { key: subject, tier, permissions, .. } = new;
        let wanted = Wanted { subject, node_id, tier, permissions, validity_ms };
        let (_, signed) = self.sign(sealed, Some(wanted), None).await?;
        let signed = signed.ok_or_else(|| Error::internal("nothing was signed"))?;
        let command = issue(place, signed, Entitlement::Operator);
        certificate(self.propose(call, command).await?)
    }

    /// Registers a certificate that a mesh node with the permission to enrol has signed in the field.
    ///
    /// # Errors
    /// `invalid_certificate`, `issuer_refused`, and the errors of [`Service::issue_certificate`].
    pub async fn register_certificate(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        encoded: Vec<u8>,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        let place = Place::parse(org, app)?;
        let found = read(&encoded)?;
        let claims = found.claims();
        let mesh_id = {
            let snapshot = self.read_newest(call.consistency.min_index).await?;
            place.formation(&snapshot)?.mesh_id
        };
        if claims.mesh_id != mesh_id {
            let detail = format!("it is of the mesh {}, not of {mesh_id}", claims.mesh_id);
            return Err(Error::field(code::INVALID_CERTIFICATE, "/certificate", detail));
        }
        let signed = SignedCertificate {
            node_id: node_id(&claims.node_id)?,
            subject: PublicKey(claims.subject_key),
            tier: tier_from_wire(claims.tier),
            permissions: claims.permissions.bits(),
            issued_at: claims.issued_at_ms,
            expires_at: claims.expires_at_ms,
            issuer: PublicKey(found.issuer_key()),
            encoded: found.encode(),
        };
        let command = issue(place, signed, Entitlement::Delegate);
        certificate(self.propose(call, command).await?)
    }

    /// Renews a certificate for the holder of its key, once two thirds of its time are over. An
    /// early or repeated request gets the newest existing certificate, and writes nothing.
    ///
    /// # Errors
    /// `invalid_certificate`, `proof_refused`, `proof_out_of_time`, `not_found`, `certificate_revoked`,
    /// `certificate_expired`, `too_many_attempts`, `key_provider_unavailable`.
    pub async fn renew_certificate(&self, renewal: Renewal) -> Result<Reply<Certificate>, Error> {
        let Renewal { org, app, certificate, source, .. } = &renewal;
        // An unreadable certificate names no key, and is refused by `renew`.
        let presented = MeshCertificate::decode(certificate).ok();
        let claims = presented.as_ref().map(MeshCertificate::claims);
        let key = PublicKey(claims.map_or([0; 32], |claims| claims.subject_key));
        let node_id = claims.map_or("", |claims| claims.node_id.as_str());
        let asker = Asker { source, org, app, node_id, key, applicant: None };
        self.bounded(asker, self.renew(&renewal)).await
    }

    async fn renew(&self, renewal: &Renewal) -> Result<Reply<Certificate>, Error> {
        let Renewal { org, app, certificate: encoded, proof, source, request_id } = renewal;
        let place = Place::parse(org, app)?;
        let presented = read(encoded)?;
        let claims = presented.claims();
        let key = PublicKey(claims.subject_key);
        let claim = Claim::new(proof, Purpose::Renew, (org, app), &claims.node_id, key);
        self.busy.run(move |_| claim.check(unix_ms())).await?;
        let node = node_id(&claims.node_id)?;
        let (formation, current, sealed, index) = {
            let snapshot = self.read_newest(0).await?;
            let formation = place.formation(&snapshot)?;
            let current = query::certificate(snapshot.reader(), &place.org, &place.app, &node)?
                .filter(|current| current.subject == key)
                .ok_or_else(|| Error::not_found("certificate of", node.as_str()))?;
            let sealed = Sealed::of(&place, &formation, &snapshot)?;
            (formation, current, sealed, snapshot.index())
        };
        let now = unix_ms();
        if current.is_valid_at(now) && !current.is_due_at(now) {
            return Ok(Reply { value: current, index });
        }
        let device = (source.as_str(), request_id.as_str());
        let (_, renewed) = self.renew_current(place, &formation, sealed, current, device).await?;
        Ok(renewed)
    }

    /// Signs and proposes the successor of `current`. The source and the request id are for the
    /// audit log.
    pub(super) async fn renew_current(
        &self,
        place: Place,
        formation: &Formation,
        sealed: Sealed,
        current: Certificate,
        (source, request_id): (&str, &str),
    ) -> Result<(Mesh, Reply<Certificate>), Error> {
        let validity_ms = validity::of_renewal(&self.read_here().await?, formation, &current)?;
        let Certificate { subject, node_id, tier, permissions, serial, .. } = current;
        let actor = Actor {
            principal: format!("device/{node_id}"),
            source: source.to_owned(),
            request_id: request_id.to_owned(),
            method: None,
        };
        let wanted = Wanted { subject, node_id, tier, permissions, validity_ms };
        let (mesh, signed) = self.sign(sealed, Some(wanted), None).await?;
        let command = Command::RenewCertificate(RenewCertificate {
            org_id: place.org,
            app_id: place.app,
            certificate: signed.ok_or_else(|| Error::internal("nothing was signed"))?,
            current_serial: serial,
        });
        let renewed = self.propose_for_device(&Envelope::new(actor, command)).await?;
        Ok((mesh, certificate(renewed)?))
    }

    /// Revokes a mesh node's certificate and its key for ever, or ejects a key that was revoked before.
    /// Returns the certificate, `None` where another key has the node id by now, and how many others were revoked.
    ///
    /// # Errors
    /// `not_found`, `certificate_revoked`, `invalid_reason`; `node_id_taken` where it isn't clear which key is to be
    /// ejected.
    pub async fn revoke_certificate(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        node: &str,
        revoking: Revoking,
    ) -> Result<Reply<(Option<Certificate>, u32)>, Error> {
        authorize(&call.caller, Operation::RevokeCertificate, Resource::Formation(org, app))?;
        let Place { org: org_id, app: app_id } = Place::parse(org, app)?;
        let node_id = MeshNodeId::from_trusted(node);
        let Revoking { reason, eject, key: subject } = revoking;
        let command = RevokeCertificate { org_id, app_id, node_id, reason, eject, subject };
        let reply = self.propose(call, Command::RevokeCertificate(command)).await?;
        match reply.value {
            Outcome::Revoked { certificate, others } => {
                let certificate = certificate.map(|certificate| *certificate);
                Ok(Reply { value: (certificate, others), index: reply.index })
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the revoked keys of a formation, starting behind `after`.
    ///
    /// # Errors
    /// `not_found` where there is no such formation.
    pub async fn revocations(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Revocation>>, Error> {
        let asked = (call, Operation::ReadCertificate);
        let page = (after.and_then(PublicKey::from_hex), limit);
        self.page_of_formation(asked, (org, app), page, query::revocations).await
    }
}

/// Decodes a certificate from a request, and checks the issuer's signature.
fn read(encoded: &[u8]) -> Result<MeshCertificate, Error> {
    let invalid = |detail: String| Error::field(code::INVALID_CERTIFICATE, "/certificate", detail);
    let certificate =
        MeshCertificate::decode(encoded).map_err(|error| invalid(error.to_string()))?;
    certificate.verify().map_err(|error| invalid(error.to_string()))?;
    Ok(certificate)
}

pub(super) fn issue(
    place: Place,
    certificate: SignedCertificate,
    entitlement: Entitlement,
) -> Command {
    let Place { org: org_id, app: app_id } = place;
    Command::IssueCertificate(IssueCertificate { org_id, app_id, certificate, entitlement })
}

pub(super) fn certificate(reply: Reply<Outcome>) -> Result<Reply<Certificate>, Error> {
    match reply.value {
        Outcome::Certificate(value) => Ok(Reply { value: *value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}
