//! Lists, approves and denies pending devices.

use peat_gateway_state::command::{
    DenyEnrollment, Entitlement, IssueCertificate, ReopenEnrollment, RequestEnrollment,
};
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{Certificate, EnrollmentRequest, Tier, keyless_subject};
use peat_gateway_state::{Command, Outcome, codec, query};

use super::admission::OPEN_TIER;
use super::authority::{CertificateSpec, EncryptedGenesis};
use super::certificates::certificate;
use super::{Authority, FormationRef, check_new_name, node_id};
use crate::access::{Operation, Resource, authorize};
use crate::requests::unit_checks::check_validity;
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, Snapshot, unexpected};

/// The terms of an operator's approval. Only the node ID comes from the device's request, and it must match
/// the one that the operator reviewed.
#[derive(Clone, Debug, Default)]
pub struct Approval {
    /// The node ID that the operator reviewed. The approval fails if the pending request has a different one.
    pub node_id: String,
    /// The tier to grant. `None` means the default device tier, regardless of what the device requested.
    pub tier: Option<Tier>,
    /// The permissions to grant, as the mesh protocol's bit mask.
    pub permissions: u8,
    /// The certificate's lifetime in ms. With 0, it never expires. `None` uses the formation's setting.
    pub validity_ms: Option<u64>,
}

/// Lists, approves and denies a formation's pending devices.
#[derive(Clone)]
pub struct EnrollmentRequests {
    store: Store,
    authority: Authority,
}

impl EnrollmentRequests {
    pub(crate) fn new(store: Store, authority: Authority) -> Self {
        Self { store, authority }
    }

    /// Lists a formation's pending and denied devices, ordered by key, starting after `after`.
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
    ) -> Result<Reply<Page<EnrollmentRequest>>, Error> {
        let access = (call, Operation::ReadEnrollment);
        let page = (after.and_then(PublicKey::from_hex), limit);
        self.store.page_of_formation(access, (org, app), page, query::enrollment_requests).await
    }

    /// Records a request on behalf of a device whose key isn't known yet. It is listed under a placeholder key.
    ///
    /// # Errors
    /// `invalid_node_id`, `formation_not_found`, `formation_suspended`, `node_id_taken`, `too_many_requests`.
    pub async fn request_without_key(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        node: &str,
    ) -> Result<Reply<EnrollmentRequest>, Error> {
        authorize(&call.caller, Operation::DecideEnrollment, Resource::Formation(org, app))?;
        let FormationRef { org: org_id, app: app_id, .. } = FormationRef::parse(org, app)?;
        let node_id = node_id(node)?;
        check_new_name(&node_id)?;
        let subject = keyless_subject(&node_id);
        let command = RequestEnrollment { org_id, app_id, subject, node_id, tier: OPEN_TIER };
        self.change_request(call, Command::RequestEnrollment(command)).await
    }

    /// Admits a pending device. The device's next request returns the certificate. For a request without a key,
    /// `key` is the device's real key.
    ///
    /// # Errors
    /// `request_not_found`; `precondition_failed` if the request has a different node ID; `quota_exceeded`,
    /// `node_id_taken`, `key_provider_unavailable`.
    pub async fn approve(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        approval: Approval,
    ) -> Result<Reply<Certificate>, Error> {
        authorize(&call.caller, Operation::DecideEnrollment, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let subject = public_key(key)?;
        check_validity("/certificate_validity_ms", approval.validity_ms)?;
        let (wanted, sealed) = {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let formation = scope.formation(&snapshot)?;
            let FormationRef { org, app, .. } = &scope;
            let request = query::enrollment_request(snapshot.reader(), org, app, &subject)?;
            let placeholder = keyless_subject(&MeshNodeId::from_trusted(approval.node_id.as_str()));
            if subject == placeholder {
                // Anyone can claim a node ID, so approving one alone would admit whoever comes first.
                let detail = "this request has no key; approve it with the device's own public key in place of \
                              the listed one, or give the device an enrollment token";
                return Err(Error::new(Kind::Invalid, "key_required", detail));
            }
            let keyless = query::enrollment_request(snapshot.reader(), org, app, &placeholder)?;
            let request = request.or_else(|| keyless.filter(|keyless| keyless.denied.is_none()));
            // An approval removes its request, so a retry would find none.
            if request.is_none()
                && let Some(kept) = certificate_of_earlier_attempt(&snapshot, call)?
            {
                return Ok(Reply { value: kept, index: snapshot.index() });
            }
            let request = request.ok_or_else(|| no_request(key))?;
            if request.node_id.as_str() != approval.node_id {
                let detail = format!(
                    "this device requested the node ID '{}', not '{}'; review the pending requests again",
                    request.node_id, approval.node_id
                );
                return Err(Error::new(
                    Kind::PreconditionFailed,
                    code::PRECONDITION_FAILED,
                    detail,
                ));
            }
            let validity_ms = formation.enrollment_settings().certificate_validity_ms;
            let wanted = CertificateSpec {
                subject,
                node_id: request.node_id,
                tier: approval.tier.unwrap_or(OPEN_TIER),
                permissions: approval.permissions,
                validity_ms: approval.validity_ms.unwrap_or(validity_ms),
            };
            (wanted, EncryptedGenesis::of(&scope, &formation, &snapshot)?)
        };
        let (_, signed) = self.authority.sign(sealed, Some(wanted), None).await?;
        let command = Command::IssueCertificate(IssueCertificate {
            org_id: scope.org,
            app_id: scope.app,
            certificate: signed.ok_or_else(|| Error::internal("nothing was signed"))?,
            entitlement: Entitlement::Request,
        });
        certificate(self.store.propose(call, command).await?)
    }

    /// Denies a pending device. The device's requests return the denial for 7 days.
    ///
    /// # Errors
    /// `request_not_found`, `invalid_reason`.
    pub async fn deny(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        reason: String,
    ) -> Result<Reply<EnrollmentRequest>, Error> {
        authorize(&call.caller, Operation::DecideEnrollment, Resource::Formation(org, app))?;
        let FormationRef { org, app, .. } = FormationRef::parse(org, app)?;
        let subject = public_key(key)?;
        let command =
            Command::DenyEnrollment(DenyEnrollment { org_id: org, app_id: app, subject, reason });
        self.change_request(call, command).await
    }

    /// Reverses a denial, so that the device is pending again.
    ///
    /// # Errors
    /// `request_not_found`, `too_many_requests`, `version_not_enabled`.
    pub async fn reopen(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
    ) -> Result<Reply<EnrollmentRequest>, Error> {
        authorize(&call.caller, Operation::DecideEnrollment, Resource::Formation(org, app))?;
        let FormationRef { org, app, .. } = FormationRef::parse(org, app)?;
        let command = ReopenEnrollment { org_id: org, app_id: app, subject: public_key(key)? };
        self.change_request(call, Command::ReopenEnrollment(command)).await
    }

    async fn change_request(
        &self,
        call: &Call,
        command: Command,
    ) -> Result<Reply<EnrollmentRequest>, Error> {
        let reply = self.store.propose(call, command).await?;
        match reply.value {
            Outcome::EnrollmentRequest(value) => Ok(Reply { value: *value, index: reply.index }),
            other => Err(unexpected(&other)),
        }
    }
}

/// Returns the certificate from the idempotency record of an earlier attempt of this request.
fn certificate_of_earlier_attempt(
    snapshot: &Snapshot,
    call: &Call,
) -> Result<Option<Certificate>, Error> {
    let Some(idempotency) = &call.idempotency else { return Ok(None) };
    let in_scope =
        |scope: &str| query::idempotency_record(snapshot.reader(), scope, &idempotency.key);
    let scope = call.caller.origin().and_then(|origin| origin.idempotency_scope());
    // Before cluster version 8, keys are scoped by name.
    let kept =
        scope.as_deref().map(in_scope).transpose()?.flatten().or(in_scope(call.caller.name())?);
    let kept = kept.filter(|kept| kept.request_digest == idempotency.request_digest);
    match kept
        .map(|kept| codec::decode_exact(&kept.outcome))
        .transpose()
        .map_err(Error::internal)?
    {
        Some(Outcome::Certificate(certificate)) => Ok(Some(*certificate)),
        _ => Ok(None),
    }
}

fn public_key(text: &str) -> Result<PublicKey, Error> {
    PublicKey::from_hex(text).ok_or_else(|| no_request(text))
}

fn no_request(key: &str) -> Error {
    let detail = format!("there is no pending enrollment request for the key '{key}'");
    Error::new(Kind::NotFound, code::REQUEST_NOT_FOUND, detail)
}
