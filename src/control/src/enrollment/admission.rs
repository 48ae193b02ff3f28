//! Decides a device's request to join a mesh.

use peat_gateway_auth::service::{DryRun, expiry_time};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::PollResult;
use peat_gateway_state::audit_text::TokenPrincipal;
use peat_gateway_state::command::{Entitlement, IssueCertificate, RequestEnrollment};
use peat_gateway_state::ids::{MeshNodeId, PublicKey, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    AdmissionBasis, Certificate, EnrollmentPolicy, EnrollmentRequest, EnrollmentToken, Formation,
    FormationStatus, Grantee, Tier,
};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, query};
use zeroize::Zeroizing;

use super::attempts::DeviceRequest;
use super::authority::{BACKDATED_MS, CertificateSpec, EncryptedGenesis, Mesh};
use super::proof::{Claim, Proof};
use super::tokens::{check_node_id, token_rejected, usable_token};
use super::{
    Applicant, Enrollment, Evidence, FormationRef, attestation, check_new_name, node_id, validity,
};
use crate::{Error, Kind, Reply, Snapshot, unexpected};
use peat_gateway_api_types::statements::Purpose;

/// A device's tier unless a token or an operator sets another.
pub(super) const OPEN_TIER: Tier = Tier::Tactical;
/// The permissions of a device that is admitted without a token or operator approval: none.
const OPEN_PERMISSIONS: u8 = 0;

impl<'a> From<&'a Applicant> for DeviceRequest<'a> {
    fn from(applicant: &'a Applicant) -> Self {
        let Applicant { org, app, key, node_id, source, .. } = applicant;
        Self { source, org, app, node_id, key: *key, applicant: Some(applicant) }
    }
}

/// The result of an enrollment that didn't fail.
pub enum Admission {
    /// The device has its certificate.
    Enrolled(Box<Enrolled>),
    /// The request is pending operator approval, or was denied if `denied` is set. A pending device polls by
    /// repeating the request with the same key.
    Waiting(Box<EnrollmentRequest>),
    /// The device code hasn't been approved at the identity provider yet.
    Unapproved {
        /// Whether the provider requires the polling interval to increase by five seconds.
        slow_down: bool,
    },
}

/// A newly enrolled device's certificate and mesh details. May contain the formation secret, so it doesn't
/// implement `Debug`.
pub struct Enrolled {
    /// The certificate for the device's key.
    pub certificate: Certificate,
    /// The ID of the mesh that the device was admitted to.
    pub mesh_id: String,
    /// The public key that signs the mesh's certificates.
    pub authority: PublicKey,
    /// The secret for the mesh handshake, if the formation shares it with enrolled devices.
    pub formation_secret: Option<Zeroizing<[u8; 32]>>,
    /// Unix time in ms after which to renew. `None` if the certificate never expires.
    pub renew_after: Option<u64>,
}

impl Enrolled {
    pub(super) fn new(certificate: Certificate, mesh: Mesh, formation: &Formation) -> Self {
        let Mesh { mesh_id, authority, formation_secret } = mesh;
        let formation_secret =
            formation.enrollment_settings().shares_secret.then_some(formation_secret);
        Self {
            renew_after: certificate.renew_after(),
            certificate,
            mesh_id,
            authority,
            formation_secret,
        }
    }
}

/// Whether a request shows that the device has the private key, by a claim or by the mesh protocol's signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Possession {
    Proven,
    Unproven,
}

/// The next step for an applicant, as decided from one view of the state.
enum Plan {
    /// The device is already enrolled: the earlier response was lost, or an operator approved it.
    Existing(Box<Certificate>),
    /// The device is enrolled, and most of its certificate's lifetime has passed. The mesh protocol has no
    /// other way to renew.
    Renew(Box<Certificate>),
    Issue(Box<CertificateSpec>, Entitlement),
    /// The identity provider verifies the credential, and the admission rules decide.
    VerifyWithProvider(Evidence),
    /// Propose this command, which records that the device is pending operator approval.
    Request(Box<Envelope>),
    Wait(Box<EnrollmentRequest>),
}

impl Enrollment {
    /// Enrolls a device over HTTP, with proof of possession of its key.
    ///
    /// # Errors
    /// Same as [`Enrollment::enroll`], plus `proof_refused` and `proof_out_of_time`.
    pub async fn enroll_with_proof(
        &self,
        applicant: Applicant,
        proof: &Proof,
    ) -> Result<Reply<Admission>, Error> {
        let Applicant { org, app, node_id, key, .. } = &applicant;
        let claim = Claim::new(proof, Purpose::Enroll, org, app, node_id, *key);
        self.rate_limited(
            DeviceRequest::from(&applicant),
            self.admit(&applicant, Some(claim), Possession::Proven),
        )
        .await
    }

    /// Enrolls a device, records its request, or returns an earlier decision. A certificate that is past two
    /// thirds of its lifetime is renewed, which consumes no token use or quota.
    ///
    /// # Errors
    /// `not_found`, `invalid_node_id`, `formation_suspended`, `node_id_taken`, `key_taken`, `key_revoked`;
    /// `token_required` and `token_refused`; `quota_exceeded`, `enrollment_quota_exceeded`,
    /// `too_many_requests`, `too_many_attempts`; `key_provider_unavailable`, which consumes nothing.
    pub async fn enroll(&self, applicant: Applicant) -> Result<Reply<Admission>, Error> {
        self.rate_limited(
            DeviceRequest::from(&applicant),
            self.admit(&applicant, None, Possession::Proven),
        )
        .await
    }

    /// Proposes a device's command. Rejections by `apply` remain in the audit log permanently, so a command from
    /// a recently rejected source is proposed only if it is expected to succeed.
    pub(super) async fn propose_for_device(
        &self,
        envelope: &Envelope,
    ) -> Result<Reply<Outcome>, Error> {
        if self.limiter.has_rejections(&envelope.actor.source) {
            let snapshot = self.store.read_linearizable(0).await?;
            dry_run(&snapshot, envelope)?;
        }
        self.store.propose_envelope(envelope).await
    }

    /// Decides an enrollment. `claim` is verified before any state is revealed or anything is signed.
    pub(super) async fn admit(
        &self,
        applicant: &Applicant,
        claim: Option<Claim>,
        possession: Possession,
    ) -> Result<Reply<Admission>, Error> {
        let mut reply = match self.decide(applicant, claim.clone(), possession).await {
            Err(error) if possession == Possession::Proven => {
                return Box::pin(self.admit_returning(applicant, claim, error)).await;
            }
            decided => decided?,
        };
        if let Admission::Enrolled(enrolled) = &mut reply.value {
            Box::pin(self.withhold_secret(enrolled)).await?;
        }
        Ok(reply)
    }

    async fn decide(
        &self,
        applicant: &Applicant,
        mut claim: Option<Claim>,
        possession: Possession,
    ) -> Result<Reply<Admission>, Error> {
        let scope = FormationRef::parse(&applicant.org, &applicant.app)?;
        let node = node_id(&applicant.node_id)?;
        // The local state is sufficient for a proposal, because `apply` decides. But this node may be lagging,
        // so rejecting a device or revealing a secret requires a linearizable read.
        let local = if attestation::has_provider_credential(applicant) {
            // Providers are always read from the latest state, so a local plan would be discarded.
            None
        } else {
            self.prepare(&self.store.read_local().await?, &scope, &node, applicant, possession).ok()
        };
        let Prepared { plan, formation, sealed, index } = match local {
            Some(prepared @ Prepared { plan: Plan::Issue(..), .. }) => prepared,
            _ => {
                if let Some(claim) = claim.take() {
                    self.cpu_pool.run(move |_| claim.check(unix_ms())).await?;
                }
                self.prepare(
                    &self.store.read_linearizable(0).await?,
                    &scope,
                    &node,
                    applicant,
                    possession,
                )?
            }
        };
        match plan {
            Plan::Existing(certificate) => {
                let (mesh, _) = self.authority.sign(sealed, None, None).await?;
                Ok(Reply { value: enrolled(*certificate, mesh, &formation), index })
            }
            Plan::Renew(current) => {
                let Applicant { source, request_id, .. } = applicant;
                let (mesh, renewed) = self
                    .renew_current(scope, &formation, sealed, *current, source, request_id)
                    .await?;
                Ok(renewed.map(|certificate| enrolled(certificate, mesh, &formation)))
            }
            Plan::Wait(request) => Ok(Reply { value: Admission::Waiting(request), index }),
            Plan::Request(envelope) => self.record_request(&envelope).await,
            Plan::Issue(wanted, entitlement) => {
                let issuance = Issuance { wanted: *wanted, entitlement, claim, possession };
                self.issue_to(applicant, &scope, formation, sealed, issuance).await
            }
            Plan::VerifyWithProvider(evidence) => {
                let unapproved =
                    |slow_down| Ok(Reply { value: Admission::Unapproved { slow_down }, index });
                let verified =
                    match Box::pin(self.verify_evidence(&scope, applicant, evidence, index)).await?
                    {
                        PollResult::Done(verified) => verified,
                        PollResult::Pending => return unapproved(false),
                        PollResult::SlowDown => return unapproved(true),
                    };
                let (allowance, entitlement) =
                    self.apply_rules(&scope, &formation, verified).await?;
                let default_ms = formation.enrollment_settings().certificate_validity_ms;
                let wanted = CertificateSpec {
                    subject: applicant.key,
                    node_id: node,
                    tier: allowance.tier,
                    permissions: allowance.permissions,
                    validity_ms: allowance.certificate_validity_ms.unwrap_or(default_ms),
                };
                let issuance = Issuance { wanted, entitlement, claim, possession };
                self.issue_to(applicant, &scope, formation, sealed, issuance).await
            }
        }
    }

    /// Signs a certificate and proposes it.
    async fn issue_to(
        &self,
        applicant: &Applicant,
        scope: &FormationRef,
        formation: Formation,
        sealed: EncryptedGenesis,
        issuance: Issuance,
    ) -> Result<Reply<Admission>, Error> {
        let Issuance { wanted, entitlement, claim, possession } = issuance;
        let actor = match &entitlement {
            Entitlement::Token { token_id, .. } => {
                actor(applicant, TokenPrincipal { id: token_id.as_str() }.to_string())
            }
            Entitlement::Provider { attestation, .. } => {
                let provider =
                    ScopedId { org: Some(scope.org.clone()), id: attestation.idp_id.clone() };
                let person = Grantee::person(provider, &attestation.name).to_string();
                Actor { method: Some(attestation.method.clone()), ..actor(applicant, person) }
            }
            _ => actor(applicant, "anonymous".to_owned()),
        };
        let (mesh, signed) = self.authority.sign(sealed, Some(wanted), claim).await?;
        let command = Command::IssueCertificate(IssueCertificate {
            org_id: scope.org.clone(),
            app_id: scope.app.clone(),
            certificate: signed.ok_or_else(|| Error::internal("nothing was signed"))?,
            entitlement: match possession {
                Possession::Proven => entitlement,
                Possession::Unproven => Entitlement::Unsigned(Box::new(entitlement)),
            },
        });
        let envelope = Envelope::new(actor, command);
        let reply = self.propose_for_device(&envelope).await.map_err(mask_token_error)?;
        let formation = if formation.enrollment_settings().shares_secret {
            // An operator may have disabled sharing the secret since this node's earlier read.
            scope.formation(&self.store.read_since(reply.index).await?)?
        } else {
            formation
        };
        match reply.value {
            Outcome::Certificate(certificate) => {
                let value = enrolled(*certificate, mesh, &formation);
                Ok(Reply { value, index: reply.index })
            }
            other => Err(unexpected(&other)),
        }
    }

    fn prepare(
        &self,
        snapshot: &Snapshot,
        scope: &FormationRef,
        node: &MeshNodeId,
        applicant: &Applicant,
        possession: Possession,
    ) -> Result<Prepared, Error> {
        let formation = scope.formation(snapshot)?;
        if formation.status == FormationStatus::Suspended {
            let detail = "the formation is suspended; devices can't enroll until it is resumed";
            return Err(Error::new(Kind::Conflict, code::FORMATION_SUSPENDED, detail));
        }
        let plan = plan(snapshot, scope, &formation, node, applicant, possession)?;
        let sealed = EncryptedGenesis::of(scope, &formation, snapshot)?;
        Ok(Prepared { plan, formation, sealed, index: snapshot.index() })
    }

    /// Records that a device is pending operator approval.
    async fn record_request(&self, envelope: &Envelope) -> Result<Reply<Admission>, Error> {
        let reply = self.store.propose_envelope(envelope).await?;
        match reply.value {
            Outcome::EnrollmentRequest(request) => {
                Ok(Reply { value: Admission::Waiting(request), index: reply.index })
            }
            // The request was approved concurrently. The device gets its certificate by retrying.
            Outcome::Certificate(_) => Err(Error::new(
                Kind::Unavailable,
                "approved_meanwhile",
                "the request was just approved; retry to get the certificate",
            )),
            other => Err(unexpected(&other)),
        }
    }
}

/// The next step for an applicant, and what was read from the same view.
struct Prepared {
    plan: Plan,
    formation: Formation,
    sealed: EncryptedGenesis,
    /// The log index of the view.
    index: u64,
}

/// A certificate to issue, and the grounds for it.
struct Issuance {
    wanted: CertificateSpec,
    entitlement: Entitlement,
    /// A claim that is still unverified. It is verified before signing.
    claim: Option<Claim>,
    possession: Possession,
}

/// Dry-runs `apply` against this view and returns the outcome, without writing anything.
///
/// # Errors
/// The rejection that `apply` would return. It has no audit entry, so the caller must count it.
pub(super) fn dry_run(snapshot: &Snapshot, envelope: &Envelope) -> Result<Outcome, Error> {
    Ok(DryRun::new(snapshot.reader(), snapshot.index(), envelope)?.outcome)
}

/// Decides the next step for an applicant, based on this view.
fn plan(
    snapshot: &Snapshot,
    scope: &FormationRef,
    formation: &Formation,
    node: &MeshNodeId,
    applicant: &Applicant,
    possession: Possession,
) -> Result<Plan, Error> {
    let FormationRef { org, app, .. } = scope;
    let reader = snapshot.reader();
    let key = &applicant.key;
    let now = expiry_time(reader)?;
    let own = query::certificate(reader, org, app, node)?.filter(|own| own.subject == *key);
    if let Some(own) = own.filter(|_| possession == Possession::Proven)
        && query::is_renewable(reader, &own, now)?
        && !presents_other_terms(snapshot, scope, formation, applicant, &own, now)
    {
        let is_due = validity::is_due(reader, &own, now)?;
        let own = Box::new(own);
        return Ok(if is_due { Plan::Renew(own) } else { Plan::Existing(own) });
    }
    if query::revocation(reader, org, app, key)?.is_some() {
        let detail = "this key was revoked; generate a new key and enroll with it";
        return Err(Error::new(Kind::Forbidden, code::KEY_REVOKED, detail));
    }
    check_new_name(node)?;
    if let Some(evidence) = attestation::evidence(snapshot, scope, formation, applicant)? {
        return Ok(Plan::VerifyWithProvider(evidence));
    }
    let wanted = |tier, permissions, validity_ms| {
        let subject = *key;
        let node_id = node.clone();
        Box::new(CertificateSpec { subject, node_id, tier, permissions, validity_ms })
    };
    let validity_ms = formation.enrollment_settings().certificate_validity_ms;
    match (formation.enrollment_policy, &applicant.token) {
        (EnrollmentPolicy::Strict, _) => {
            let command = Command::RequestEnrollment(RequestEnrollment {
                org_id: org.clone(),
                app_id: app.clone(),
                subject: *key,
                node_id: node.clone(),
                tier: applicant.tier.unwrap_or(OPEN_TIER),
            });
            let envelope = Envelope::new(actor(applicant, "anonymous".to_owned()), command);
            Ok(match dry_run(snapshot, &envelope)? {
                // The device is already pending or was denied, so a repeated request writes nothing.
                Outcome::EnrollmentRequest(request) if request.revision <= snapshot.index() => {
                    Plan::Wait(request)
                }
                _ => Plan::Request(Box::new(envelope)),
            })
        }
        (_, Some(presented)) => {
            let token = usable_token(snapshot, scope, presented, now)?;
            check_node_id(&token, node)?;
            let validity_ms = token.certificate_validity_ms.unwrap_or(validity_ms);
            let EnrollmentToken { token_id, secret_hash, tier, permissions, .. } = token;
            let entitlement = Entitlement::Token { token_id, secret_hash };
            Ok(Plan::Issue(wanted(tier, permissions, validity_ms), entitlement))
        }
        (EnrollmentPolicy::Open, None) => {
            Ok(Plan::Issue(wanted(OPEN_TIER, OPEN_PERMISSIONS, validity_ms), Entitlement::Open))
        }
        (EnrollmentPolicy::Controlled, None) => {
            let detail = "this formation requires an enrollment token: send it as `token` or as a bearer token";
            Err(Error::new(Kind::Unauthenticated, "token_required", detail))
        }
    }
}

/// Whether an enrolled device presents a new token that grants something else than its certificate. Devices repeat
/// their first token when they renew, which must not undo an operator's decision.
fn presents_other_terms(
    snapshot: &Snapshot,
    scope: &FormationRef,
    formation: &Formation,
    applicant: &Applicant,
    own: &Certificate,
    now: u64,
) -> bool {
    let token =
        applicant.token.as_ref().and_then(|text| usable_token(snapshot, scope, text, now).ok());
    token.is_some_and(|token| {
        let is_new = match &own.grounds {
            AdmissionBasis::Token(first) => *first != token.token_id,
            _ => token.created_at > own.issued_at.saturating_add(BACKDATED_MS),
        };
        is_new
            && token.is_for(&own.node_id)
            && formation.enrollment_policy != EnrollmentPolicy::Strict
            && (token.tier, token.permissions) != (own.tier, own.permissions)
    })
}

/// Returns the same error for a token that `apply` rejected as for one rejected before the proposal.
fn mask_token_error(error: Error) -> Error {
    if error.code == code::TOKEN_REFUSED {
        Error { audited: error.audited, ..token_rejected() }
    } else {
        error
    }
}

fn actor(applicant: &Applicant, principal: String) -> Actor {
    let Applicant { source, request_id, .. } = applicant;
    Actor { principal, source: source.clone(), request_id: request_id.clone(), method: None }
}

fn enrolled(certificate: Certificate, mesh: Mesh, formation: &Formation) -> Admission {
    Admission::Enrolled(Box::new(Enrolled::new(certificate, mesh, formation)))
}
