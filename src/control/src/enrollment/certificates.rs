//! The certificate inventory: issuance by operators, registration, renewal by holders, and revocation.

use peat_gateway_auth::service::expiry_time;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_state::command::{
    Entitlement, IssueCertificate, RenewCertificate, RevokeCertificate, SignedCertificate,
};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    AdmissionBasis, Certificate, EnrollmentRequest, Formation, Revocation, Tier,
};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, query};

use super::attempts::DeviceRequest;
use super::authority::{CertificateSpec, EncryptedGenesis, Mesh};
use super::proof::{Claim, Proof};
use super::ways_back::WaysBack;
use super::{
    Authority, Enrollment, FormationRef, check_new_name, node_id, tier_from_wire, validity,
};
use crate::access::{Operation, Resource, authorize};
use crate::requests::unit_checks::check_validity;
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, Snapshot, unexpected};
use peat_gateway_api_types::statements::Purpose;
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;

/// The node ID in the authority's own certificate.
const ROOT_NAME: &str = "authority-0";

/// An operator's request to certify a key.
#[derive(Clone, Debug)]
pub struct NewCertificate {
    /// The node ID to certify, which must not belong to another key.
    pub node_id: String,
    /// The public key to certify.
    pub key: PublicKey,
    /// The tier that the certificate grants.
    pub tier: Tier,
    /// The permissions to grant, as the mesh protocol's bit mask.
    pub permissions: u8,
    /// The certificate's lifetime in ms. With 0, it never expires. `None` uses the formation's setting.
    pub validity_ms: Option<u64>,
}

/// A device's request to renew its certificate.
#[derive(Clone, Debug)]
pub struct Renewal {
    /// The organization's ID.
    pub org: String,
    /// The formation's ID.
    pub app: String,
    /// The device's current certificate.
    pub certificate: Vec<u8>,
    /// The device's proof of possession of the certificate's key.
    pub proof: Proof,
    /// The device's address without the port, used to count rejections.
    pub source: String,
    /// The request ID, for logs and the audit log.
    pub request_id: String,
}

/// The details of a revocation: its reason, its key, and whether the device is ejected.
#[derive(Clone, Debug, Default)]
pub struct RevocationRequest {
    /// The operator's reason, which is stored with the revocation.
    pub reason: String,
    /// Whether the certificates that the key signed are revoked too, transitively.
    pub eject: bool,
    /// A current or former key of the node ID. `None` means the current key.
    pub key: Option<PublicKey>,
    /// Whether the enrollment token that admitted the device stays usable.
    pub keep_token: bool,
}

/// The result of a revocation.
#[derive(Clone, Debug)]
pub struct Revoked {
    /// The certificate, unless its node ID has another key by now or it was never stored.
    pub certificate: Option<Certificate>,
    /// The number of further certificates that an ejection has revoked.
    pub others: u32,
    /// How the device could still come back.
    pub ways_back: WaysBack,
}

/// Lists, issues and revokes device certificates on behalf of operators.
#[derive(Clone)]
pub struct Certificates {
    store: Store,
    authority: Authority,
}

impl Certificates {
    pub(crate) fn new(store: Store, authority: Authority) -> Self {
        Self { store, authority }
    }

    /// Lists a formation's certificates, ordered by node ID, starting after `after`. Expired and revoked
    /// certificates remain listed for 30 days.
    ///
    /// # Errors
    /// `not_found` if the formation doesn't exist.
    pub async fn list(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Certificate>>, Error> {
        let access = (call, Operation::ReadCertificate);
        let page = (after.map(MeshNodeId::from_trusted), limit);
        let mut reply =
            self.store.page_of_formation(access, (org, app), page, query::certificates).await?;
        let Page { items, more } = &mut reply.value;
        // Clients of the single-node gateway expect the authority's certificate among those of the devices.
        if let Err(position) = items.binary_search_by(|one| one.node_id.as_str().cmp(ROOT_NAME))
            && after.is_none_or(|after| after < ROOT_NAME)
        {
            let scope = FormationRef::parse(org, app)?;
            let snapshot = self.store.read(call).await?;
            if scope.formation(&snapshot)?.enrollment_settings().adopts() {
                match self.root(&scope, snapshot).await {
                    Ok(root) => items.insert(position, root),
                    // Devices must stay listed while the key provider is down, which has its own alarm.
                    Err(error) => {
                        tracing::warn!(org, app, %error, "failed to list the root certificate")
                    }
                }
                *more |= items.len() > limit;
                items.truncate(limit);
            }
        }
        Ok(reply)
    }

    /// Returns the authority's own certificate, which is derived from the genesis and never stored.
    async fn root(&self, scope: &FormationRef, snapshot: Snapshot) -> Result<Certificate, Error> {
        let sealed = EncryptedGenesis::of(scope, &scope.formation(&snapshot)?, &snapshot)?;
        drop(snapshot);
        let root = signed(&self.authority.root_certificate(sealed, ROOT_NAME).await?)?;
        Ok(Certificate {
            org_id: scope.org.clone(),
            app_id: scope.app.clone(),
            node_id: root.node_id,
            subject: root.subject,
            serial: 0,
            generation: 1,
            tier: root.tier,
            permissions: root.permissions,
            issued_at: root.issued_at,
            expires_at: root.expires_at,
            issuer: root.issuer,
            grounds: AdmissionBasis::Operator,
            issued_by: "genesis".to_owned(),
            encoded: root.encoded,
            revoked_at: None,
        })
    }

    /// Returns up to `limit` valid certificates that expire within the given time, soonest first.
    ///
    /// # Errors
    /// `not_found` if the formation doesn't exist.
    pub async fn list_expiring(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        within_ms: u64,
        limit: usize,
    ) -> Result<Reply<Vec<Certificate>>, Error> {
        authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let now = expiry_time(snapshot.reader())?;
        let until = now.saturating_add(within_ms);
        let FormationRef { org, app, .. } = &scope;
        let value = query::certificates_expiring(snapshot.reader(), org, app, now, until, limit)?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Returns a device's newest certificate.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        node: &str,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::ReadCertificate, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let FormationRef { org, app, .. } = &scope;
        let node_id = MeshNodeId::from_trusted(node);
        let index = snapshot.index();
        if let Some(value) = query::certificate(snapshot.reader(), org, app, &node_id)? {
            return Ok(Reply { value, index });
        }
        if node == ROOT_NAME {
            return Ok(Reply { value: self.root(&scope, snapshot).await?, index });
        }
        let mut error = Error::not_found("certificate for", node);
        if query::revoked_key(snapshot.reader(), org, app, &node_id)?.is_some() {
            error.detail.push_str("; the node ID is revoked");
        }
        Err(error)
    }

    /// Issues or reissues a key's certificate at an operator's request.
    ///
    /// # Errors
    /// `invalid_node_id`, `node_id_taken`, `key_taken`, `key_revoked`, `quota_exceeded`,
    /// `formation_suspended`, `key_provider_unavailable`.
    pub async fn issue(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        new: NewCertificate,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let node_id = node_id(&new.node_id)?;
        check_validity("/certificate_validity_ms", new.validity_ms)?;
        let (validity_ms, sealed) = {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let formation = scope.formation(&snapshot)?;
            let FormationRef { org, app, .. } = &scope;
            let present = query::certificate(snapshot.reader(), org, app, &node_id)?;
            if present.is_none_or(|present| present.subject != new.key) {
                check_new_name(&node_id)?;
            }
            let settings = formation.enrollment_settings();
            let validity_ms = new.validity_ms.unwrap_or(settings.certificate_validity_ms);
            (validity_ms, EncryptedGenesis::of(&scope, &formation, &snapshot)?)
        };
        let NewCertificate { key: subject, tier, permissions, .. } = new;
        let wanted = CertificateSpec { subject, node_id, tier, permissions, validity_ms };
        let (_, signed) = self.authority.sign(sealed, Some(wanted), None).await?;
        let signed = signed.ok_or_else(|| Error::internal("nothing was signed"))?;
        let command = issue(scope, signed, Entitlement::Operator);
        certificate(self.store.propose(call, command).await?)
    }

    /// Registers a certificate that was signed in the field by a device with the enroll permission, or adopts one
    /// that the mesh's authority signed elsewhere.
    ///
    /// # Errors
    /// `invalid_certificate`, `issuer_refused`, and the errors of [`Certificates::issue`].
    pub async fn register(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        encoded: Vec<u8>,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::IssueCertificate, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let found = read(&encoded)?;
        let claims = found.claims();
        let (adopts, sealed, mesh_id) = {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let formation = scope.formation(&snapshot)?;
            let sealed = EncryptedGenesis::of(&scope, &formation, &snapshot)?;
            (formation.enrollment_settings().adopts(), sealed, formation.mesh_id)
        };
        if claims.mesh_id != mesh_id {
            let detail =
                format!("the certificate belongs to mesh {}, not {mesh_id}", claims.mesh_id);
            return Err(Error::field(code::INVALID_CERTIFICATE, "/certificate", detail));
        }
        let signed = signed(&found)?;
        let is_adopted = adopts && self.authority.public_key(sealed).await? == signed.issuer;
        let entitlement = if is_adopted { Entitlement::Adopted } else { Entitlement::Delegate };
        let command = issue(scope, signed, entitlement);
        certificate(self.store.propose(call, command).await?)
    }

    /// Permanently revokes a device's certificate and key, or ejects a key that is already revoked. Returns the
    /// certificate (`None` if the node ID belongs to another key) and the number of other certificates revoked.
    ///
    /// # Errors
    /// `not_found`, `certificate_revoked`, `invalid_reason`; `node_id_taken` if the key to eject is ambiguous.
    pub async fn revoke(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        node: &str,
        revoking: RevocationRequest,
    ) -> Result<Reply<Revoked>, Error> {
        authorize(&call.caller, Operation::RevokeCertificate, Resource::Formation(org, app))?;
        let FormationRef { org: org_id, app: app_id, .. } = FormationRef::parse(org, app)?;
        let node_id = MeshNodeId::from_trusted(node);
        let RevocationRequest { reason, eject, key: subject, keep_token } = revoking;
        let is_enabled = self.store.cluster_version() >= SAFE_DEFAULTS_FROM;
        let revokes_token = is_enabled.then_some(!keep_token);
        let command =
            RevokeCertificate { org_id, app_id, node_id, reason, eject, subject, revokes_token };
        let Reply { value, index } =
            self.store.propose(call, Command::RevokeCertificate(command)).await?;
        match value {
            Outcome::Revoked { certificate, others } => {
                let certificate = certificate.map(|certificate| *certificate);
                let is_pending = !is_enabled && !keep_token;
                let ways_back =
                    WaysBack::find(&self.store, index, certificate.clone(), is_pending).await;
                Ok(Reply { value: Revoked { certificate, others, ways_back }, index })
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Lists a formation's revoked keys, starting after `after`.
    ///
    /// # Errors
    /// `not_found` if the formation doesn't exist.
    pub async fn list_revocations(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Revocation>>, Error> {
        let access = (call, Operation::ReadCertificate);
        let page = (after.and_then(PublicKey::from_hex), limit);
        self.store.page_of_formation(access, (org, app), page, query::revocations).await
    }
}

impl Enrollment {
    /// Renews a certificate for the holder of its key, once two thirds of its lifetime have passed. An early or
    /// repeated request returns the newest existing certificate and writes nothing.
    ///
    /// # Errors
    /// `invalid_certificate`, `proof_refused`, `proof_out_of_time`, `not_found`, `certificate_revoked`,
    /// `certificate_expired`, `too_many_attempts`, `key_provider_unavailable`.
    pub async fn renew(&self, renewal: Renewal) -> Result<Reply<Certificate>, Error> {
        let Renewal { org, app, certificate, source, .. } = &renewal;
        // A malformed certificate has no key, and `renew` rejects it.
        let presented = MeshCertificate::decode(certificate).ok();
        let claims = presented.as_ref().map(MeshCertificate::claims);
        let key = PublicKey(claims.map_or([0; 32], |claims| claims.subject_key));
        let node_id = claims.map_or("", |claims| claims.node_id.as_str());
        let request = DeviceRequest { source, org, app, node_id, key, applicant: None };
        self.rate_limited(request, self.verify_and_renew(&renewal)).await
    }

    async fn verify_and_renew(&self, renewal: &Renewal) -> Result<Reply<Certificate>, Error> {
        let Renewal { org, app, certificate: encoded, proof, source, request_id } = renewal;
        let scope = FormationRef::parse(org, app)?;
        let presented = read(encoded)?;
        let claims = presented.claims();
        let key = PublicKey(claims.subject_key);
        let claim = Claim::new(proof, Purpose::Renew, org, app, &claims.node_id, key);
        self.cpu_pool.run(move |_| claim.check(unix_ms())).await?;
        let node = node_id(&claims.node_id)?;
        Box::pin(self.adopt((&scope.org, &scope.app), &presented, (source, request_id))).await?;
        let snapshot = self.store.read_linearizable(0).await?;
        let formation = scope.formation(&snapshot)?;
        let index = snapshot.index();
        let now = expiry_time(snapshot.reader())?;
        let ids = (&scope.org, &scope.app);
        let current = query::certificate(snapshot.reader(), &scope.org, &scope.app, &node)?
            .filter(|own| own.subject == key);
        let is_renewable = match &current {
            Some(current) => query::is_renewable(snapshot.reader(), current, now)?,
            None => false,
        };
        if !is_renewable
            && let Some(request) = self.record_return(ids, key, (source, request_id)).await?
        {
            return Err(expired_error(&request));
        }
        let current = current.ok_or_else(|| Error::not_found("certificate for", node.as_str()))?;
        if current.is_valid_at(now) && !validity::is_due(snapshot.reader(), &current, now)? {
            return Ok(Reply { value: current, index });
        }
        let sealed = EncryptedGenesis::of(&scope, &formation, &snapshot)?;
        drop(snapshot);
        let (_, renewed) =
            self.renew_current(scope, &formation, sealed, current, source, request_id).await?;
        Ok(renewed)
    }

    /// Signs and proposes the successor of `current`. The source and request ID are for the audit log.
    pub(super) async fn renew_current(
        &self,
        scope: FormationRef,
        formation: &Formation,
        sealed: EncryptedGenesis,
        current: Certificate,
        source: &str,
        request_id: &str,
    ) -> Result<(Mesh, Reply<Certificate>), Error> {
        let validity_ms =
            validity::of_renewal(&self.store.read_local().await?, formation, &current)?;
        let Certificate { subject, node_id, tier, permissions, serial, .. } = current;
        let actor = Actor {
            principal: format!("device/{node_id}"),
            source: source.to_owned(),
            request_id: request_id.to_owned(),
            method: None,
        };
        let wanted = CertificateSpec { subject, node_id, tier, permissions, validity_ms };
        let (mesh, signed) = self.authority.sign(sealed, Some(wanted), None).await?;
        let command = Command::RenewCertificate(RenewCertificate {
            org_id: scope.org,
            app_id: scope.app,
            certificate: signed.ok_or_else(|| Error::internal("nothing was signed"))?,
            current_serial: serial,
        });
        let renewed = self.propose_for_device(&Envelope::new(actor, command)).await?;
        Ok((mesh, certificate(renewed)?))
    }
}

/// Decodes a certificate from a request and verifies the issuer's signature.
pub(super) fn read(encoded: &[u8]) -> Result<MeshCertificate, Error> {
    let invalid = |detail: String| Error::field(code::INVALID_CERTIFICATE, "/certificate", detail);
    let certificate =
        MeshCertificate::decode(encoded).map_err(|error| invalid(error.to_string()))?;
    certificate.verify().map_err(|error| invalid(error.to_string()))?;
    Ok(certificate)
}

/// Returns the error for a renewal that has become a request.
fn expired_error(request: &EnrollmentRequest) -> Error {
    let next = match &request.denied {
        Some(reason) => format!("an operator denied its return: {reason}"),
        None => "it is now a pending enrollment; retry once an operator has approved it".to_owned(),
    };
    let detail = format!("the certificate for '{}' has expired; {next}", request.node_id);
    Error::new(Kind::Conflict, code::CERTIFICATE_EXPIRED, detail)
}

/// Converts a certificate that was signed elsewhere.
pub(crate) fn signed(certificate: &MeshCertificate) -> Result<SignedCertificate, Error> {
    let claims = certificate.claims();
    Ok(SignedCertificate {
        node_id: node_id(&claims.node_id)?,
        subject: PublicKey(claims.subject_key),
        tier: tier_from_wire(claims.tier),
        permissions: claims.permissions.bits(),
        issued_at: claims.issued_at_ms,
        expires_at: claims.expires_at_ms,
        issuer: PublicKey(certificate.issuer_key()),
        encoded: certificate.encode(),
    })
}

pub(super) fn issue(
    scope: FormationRef,
    certificate: SignedCertificate,
    entitlement: Entitlement,
) -> Command {
    let FormationRef { org: org_id, app: app_id, .. } = scope;
    Command::IssueCertificate(IssueCertificate { org_id, app_id, certificate, entitlement })
}

pub(super) fn certificate(reply: Reply<Outcome>) -> Result<Reply<Certificate>, Error> {
    match reply.value {
        Outcome::Certificate(value) => Ok(Reply { value: *value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}
