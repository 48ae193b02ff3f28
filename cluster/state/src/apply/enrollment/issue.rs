//! Issuing a certificate. The entitlement, such as a token use, is consumed atomically with it.

use super::{
    FormationScope, active_formation, check_authority, check_identity, check_signed, deadlines,
    request_rows,
};
use crate::apply::access::{check_attestation, consume_credential};
use crate::apply::work::{ApplyContext, Decided, reject, truncated};
use crate::command::{Entitlement, IssueCertificate, SignedCertificate};
use crate::ids::{Hash32, MeshNodeId, OrgId, PublicKey, TokenId};
use crate::outcome::Outcome;
use crate::record::{
    AdmissionBasis, Certificate, EnrollmentCounters, EnrollmentMinute, EnrollmentPolicy, Formation,
    Revocation, permission,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::RECOVERY_FROM;
use crate::{keys, query};

const MINUTE_MS: u64 = 60_000;
const MINUTES_PER_HOUR: u64 = 60;

/// Issues a certificate.
pub(in crate::apply) fn issue(
    work: &mut ApplyContext<'_>,
    principal: &str,
    command: IssueCertificate,
) -> Decided {
    let IssueCertificate { org_id, app_id, certificate: signed, entitlement } = command;
    let scope = FormationScope { org: &org_id, app: &app_id };
    let organization = work.parent_organization(&org_id)?;
    let formation = active_formation(work, scope)?;
    check_signed(work, &signed)?;
    check_authority(work, scope, &signed)?;
    let mut counters = deadlines::settle(work, scope)?;
    let stored_certificate = check_identity(work, scope, &signed.subject, &signed.node_id)?;
    let now = work.entry.now;
    let own =
        stored_certificate.as_ref().filter(|certificate| certificate.subject == signed.subject);
    let is_current = work.has_version(RECOVERY_FROM)?;
    if let Some(own) = own.filter(|own| is_kept(own, &signed, &entitlement, now))
        && !(is_current && changes_terms(own, &signed, &entitlement))
    {
        return Ok(Outcome::Certificate(Box::new(own.clone())));
    }
    let entitlement = match entitlement {
        Entitlement::Unsigned(inner) => *inner,
        signed => signed,
    };
    let by_operator = matches!(entitlement, Entitlement::Operator | Entitlement::Request);
    let openly = entitlement == Entitlement::Open;
    let adopted = entitlement == Entitlement::Adopted;
    if own.is_none() {
        check_revoked_node(work, scope, &signed.node_id, adopted, by_operator)?;
    }
    let grounds =
        consume_entitlement(work, scope, &formation, &signed, own, entitlement, &mut counters)?;
    if let Some(fulfilled) = keyless_request(work, scope, &signed)? {
        request_rows::remove(work, scope, &fulfilled, &mut counters)?;
    }
    // A returning device may have found a credential while its request was pending.
    let pending = query::enrollment_request(&work.rows, &org_id, &app_id, &signed.subject)?;
    if let Some(pending) = pending.filter(|request| is_current && request.denied.is_none()) {
        request_rows::remove(work, scope, &pending, &mut counters)?;
    }
    let counted =
        stored_certificate.as_ref().is_some_and(|certificate| certificate.is_valid_at(now));
    if !counted {
        let max = organization.quotas.max_peers_per_formation;
        if counters.certificates >= max && !adopted {
            return reject(Message::CertificateQuota { org: org_id, app: app_id, max });
        }
        counters.certificates += 1;
    }
    if !by_operator && !adopted {
        // A flood of enrollments in an open formation must not lock out operators.
        count_enrollment(work, &org_id, organization.quotas.max_enrollments_per_hour, openly)?;
    }
    let generation = own.map_or(0, |own| own.generation).saturating_add(1);
    if let Some(replaced) = &stored_certificate {
        scope.remove(work, replaced)?;
    }
    let certificate = stored(work, scope, signed, generation, grounds, principal);
    scope.write(work, &certificate)?;
    scope.write_counters(work, &counters)?;
    Ok(Outcome::Certificate(Box::new(certificate)))
}

/// Whether a key keeps the certificate that it has, in which case the entitlement isn't consumed.
fn is_kept(own: &Certificate, new: &SignedCertificate, by: &Entitlement, now: u64) -> bool {
    match by {
        Entitlement::Operator => false,
        // An old certificate must not undo an expiration or an operator's decision.
        Entitlement::Adopted => {
            own.grounds != AdmissionBasis::Adopted || new.issued_at <= own.issued_at
        }
        // Anyone can name the key, so the request must not shorten the certificate, change what it grants, or
        // detach it from whoever is responsible for it.
        Entitlement::Unsigned(inner) if own.is_valid_at(now) => {
            let has_same_holder = match (&own.grounds, &**inner) {
                (AdmissionBasis::Provider(first), Entitlement::Provider { attestation, .. }) => {
                    (&first.idp_id, &first.name) == (&attestation.idp_id, &attestation.name)
                }
                (AdmissionBasis::Adopted | AdmissionBasis::Open, _) => true,
                (AdmissionBasis::Token(_), inner) => *inner != Entitlement::Open,
                _ => false,
            };
            let extends =
                own.expires_at != 0 && (new.expires_at == 0 || new.expires_at > own.expires_at);
            let has_same_terms = (own.tier, own.permissions) == (new.tier, new.permissions);
            !(has_same_holder && extends && has_same_terms)
        }
        // The device is retrying after a lost response.
        _ => own.is_valid_at(now),
    }
}

/// Whether a key presents another token than it enrolled with, which grants something else.
fn changes_terms(own: &Certificate, new: &SignedCertificate, by: &Entitlement) -> bool {
    let Entitlement::Token { token_id, .. } = by else { return false };
    !matches!(&own.grounds, AdmissionBasis::Token(first) if first == token_id)
        && (own.tier, own.permissions) != (new.tier, new.permissions)
}

/// Rejects a new key for a revoked node ID, if it may belong to the revoked device.
///
/// That applies to every adoption. If the node ID was revoked before its device made contact, it applies to
/// every key until an operator certifies one.
fn check_revoked_node(
    work: &mut ApplyContext<'_>,
    FormationScope { org, app }: FormationScope<'_>,
    node: &MeshNodeId,
    adopted: bool,
    by_operator: bool,
) -> Decided<()> {
    let Some(key) = query::revoked_key(&work.rows, org, app, node)? else { return Ok(()) };
    let is_unknown = key == Revocation::UNKNOWN_KEY;
    if adopted || (is_unknown && !by_operator) {
        return reject(Message::CertificateRevoked { node: node.clone() });
    }
    if is_unknown {
        work.effects.revocations = true;
        work.rows.delete(Space::RevokedNode, keys::certificate(org, app, node))?;
    }
    Ok(())
}

/// Builds the record for a signed certificate.
pub(super) fn stored(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: SignedCertificate,
    generation: u32,
    grounds: AdmissionBasis,
    principal: &str,
) -> Certificate {
    Certificate {
        org_id: scope.org.clone(),
        app_id: scope.app.clone(),
        node_id: signed.node_id,
        subject: signed.subject,
        serial: work.entry.index,
        generation,
        tier: signed.tier,
        permissions: signed.permissions,
        issued_at: signed.issued_at,
        expires_at: signed.expires_at,
        issuer: signed.issuer,
        grounds,
        issued_by: truncated(principal).to_owned(),
        encoded: signed.encoded,
        revoked_at: None,
    }
}

/// Validates and consumes the entitlement to a certificate.
fn consume_entitlement(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    formation: &Formation,
    signed: &SignedCertificate,
    earlier: Option<&Certificate>,
    entitlement: Entitlement,
    counters: &mut EnrollmentCounters,
) -> Decided<AdmissionBasis> {
    let policy = formation.enrollment_policy;
    match entitlement {
        Entitlement::Open if policy != EnrollmentPolicy::Open => {
            reject(Message::PolicyForbidsOpen { policy })
        }
        Entitlement::Open => Ok(AdmissionBasis::Open),
        Entitlement::Token { .. } if policy == EnrollmentPolicy::Strict => {
            reject(Message::PolicyForbidsToken { policy })
        }
        Entitlement::Token { token_id, secret_hash } => {
            use_token(work, scope, signed, &token_id, &secret_hash)?;
            Ok(AdmissionBasis::Token(token_id))
        }
        Entitlement::Provider { .. } if policy == EnrollmentPolicy::Strict => {
            reject(Message::PolicyForbidsProvider { policy })
        }
        Entitlement::Provider { attestation, proof_ends_at, rules_revision } => {
            check_attestation(work, scope.org, scope.app, &attestation, rules_revision, signed)?;
            // A device whose mesh certificate has expired may re-enroll with the client certificate that it
            // originally enrolled with.
            match earlier.map(|earlier| &earlier.grounds) {
                Some(AdmissionBasis::Provider(first))
                    if first.proof_hash == attestation.proof_hash => {}
                _ => consume_credential(work, attestation.proof_hash, proof_ends_at)?,
            }
            Ok(AdmissionBasis::Provider(attestation))
        }
        Entitlement::Operator => Ok(AdmissionBasis::Operator),
        Entitlement::Adopted if formation.enrollment_settings().adopts() => {
            Ok(AdmissionBasis::Adopted)
        }
        Entitlement::Adopted | Entitlement::Unsigned(_) => {
            reject(Message::IssuerRejected { key: signed.issuer })
        }
        Entitlement::Request => {
            let subject = &signed.subject;
            let request = query::enrollment_request(&work.rows, scope.org, scope.app, subject)?;
            match request.filter(|request| request.node_id == signed.node_id) {
                Some(request) => {
                    request_rows::remove(work, scope, &request, counters)?;
                    Ok(AdmissionBasis::Request)
                }
                None if keyless_request(work, scope, signed)?.is_some() => {
                    Ok(AdmissionBasis::Request)
                }
                None => reject(Message::RequestForNodeNotFound { key: *subject }),
            }
        }
        Entitlement::Delegate => {
            check_delegate(work, scope, signed)?;
            Ok(AdmissionBasis::Delegate(signed.issuer))
        }
    }
}

/// Returns the pending request that names only this certificate's node ID.
fn keyless_request(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: &SignedCertificate,
) -> Decided<Option<crate::record::EnrollmentRequest>> {
    let placeholder = crate::record::keyless_subject(&signed.node_id);
    let request = query::enrollment_request(&work.rows, scope.org, scope.app, &placeholder)?;
    Ok(request.filter(|request| request.denied.is_none() && request.node_id == signed.node_id))
}

/// Validates a token and counts its use. All rejections are identical, so that guessing reveals nothing.
fn use_token(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: &SignedCertificate,
    token_id: &TokenId,
    secret_hash: &Hash32,
) -> Decided<()> {
    let now = work.entry.now;
    let token = query::token(&work.rows, scope.org, token_id)?.filter(|token| {
        token.app_id == *scope.app
            && token.secret_hash == *secret_hash
            && token.is_usable_at(now)
            && token.is_for(&signed.node_id)
            && (token.tier, token.permissions) == (signed.tier, signed.permissions)
    });
    let Some(mut token) = token else {
        return reject(Message::TokenRejected);
    };
    token.uses = token.uses.saturating_add(1);
    let key = keys::token(scope.org, token_id);
    work.rows.put_record(Space::EnrollmentToken, key, &token)?;
    Ok(())
}

/// Checks that the issuer is a valid mesh node that may enroll others, and grants no more than it has.
fn check_delegate(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    signed: &SignedCertificate,
) -> Decided<()> {
    let issuer = certificate_of_key(work, scope, &signed.issuer)?;
    let is_allowed = issuer.is_some_and(|issuer| {
        issuer.is_valid_at(work.entry.now)
            && issuer.permissions & permission::ENROLL != 0
            && signed.permissions & !issuer.permissions == 0
            && !signed.tier.is_above(issuer.tier)
            && issuer.subject != signed.subject
    });
    if is_allowed {
        return Ok(());
    }
    reject(Message::IssuerRejected { key: signed.issuer })
}

fn certificate_of_key(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    key: &PublicKey,
) -> Decided<Option<Certificate>> {
    let FormationScope { org, app } = scope;
    match query::node_of_key(&work.rows, org, app, key)? {
        Some(node) => Ok(query::certificate(&work.rows, org, app, &node)?),
        None => Ok(None),
    }
}

/// Counts an enrollment against the organization's hourly quota.
///
/// Anyone can enroll in an open formation, so open enrollments are limited to half of the quota. The rest
/// is reserved for devices that present a token.
fn count_enrollment(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    max: u32,
    openly: bool,
) -> Decided<()> {
    let minute = work.entry.now / MINUTE_MS;
    let mut window = query::enrollment_window(&work.rows, org)?;
    window.minutes.retain(|past| past.minute + MINUTES_PER_HOUR >= minute);
    let total: u64 = window.minutes.iter().map(|past| u64::from(past.enrollments)).sum();
    if total >= u64::from(max) {
        return reject(Message::EnrollmentQuota { org: org.clone(), max });
    }
    let open_max = (max / 2).max(1);
    let open_count: u64 = window.minutes.iter().map(|past| u64::from(past.openly)).sum();
    if openly && open_count >= u64::from(open_max) {
        return reject(Message::OpenEnrollmentQuota { org: org.clone(), open_max, max });
    }
    if window.minutes.last().is_none_or(|last| last.minute != minute) {
        window.minutes.push(EnrollmentMinute { minute, ..EnrollmentMinute::default() });
    }
    if let Some(this) = window.minutes.last_mut() {
        this.enrollments += 1;
        this.openly += u32::from(openly);
    }
    work.rows.put_record(Space::EnrollmentWindow, keys::organization(org), &window)?;
    Ok(())
}
