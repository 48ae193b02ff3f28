//! Certificate policy processing (RFC 5280 §6.1.3 to §6.1.5).
//!
//! Only the deepest level of the RFC's policy tree is kept, because the tree itself can grow exponentially (RFC 9618).

use std::collections::BTreeSet;

use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::ext::pkix::{InhibitAnyPolicy, PolicyConstraints, PolicyMapping, PolicyMappings};

use super::error::CertificateError;
use super::x509::ParsedCertificate;

const ANY: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.32.0");
/// Maximum number of policies or mappings in a certificate, and of policies in a path. More are rejected.
const POLICIES_MAX: usize = 1024;
const TOO_MANY: CertificateError = CertificateError::TooManyPolicies { count_max: POLICIES_MAX };

/// Pairs of a policy as the trusted CA names it, and an equivalent policy that the next certificate may assert.
type Level = BTreeSet<(ObjectIdentifier, ObjectIdentifier)>;

/// Checks the policies of a path that starts with the leaf and omits the trusted CA. If `required` isn't empty, the
/// path must be valid for one of those policies.
pub(super) fn check(
    path: &[&ParsedCertificate],
    required: &[ObjectIdentifier],
) -> Result<(), CertificateError> {
    // Each counter is the number of certificates until a restriction applies.
    let mut until_no_any = u32::MAX;
    let mut until_no_mapping = u32::MAX;
    let mut until_explicit = u32::MAX;
    let mut level = Level::from([(ANY, ANY)]);
    for (depth, certificate) in path.iter().enumerate().rev() {
        let is_leaf = depth == 0;
        let allows_any = if is_leaf {
            // Stricter than the RFC: a required policy states how the holder was vetted, so the leaf must name it.
            until_no_any > 0 && (required.is_empty() || required.contains(&ANY))
        } else {
            until_no_any > 0 || certificate.is_self_issued()
        };
        // Policies that can't be read count as none, which never makes a path valid.
        level = descend(&level, &limited(certificate.policies())?, allows_any);
        let constraints = certificate.checked_extension::<PolicyConstraints>()?;
        let explicit = constraints.as_ref().and_then(|all| all.require_explicit_policy);
        if is_leaf {
            until_explicit = if explicit == Some(0) { 0 } else { until_explicit.saturating_sub(1) };
            break;
        }
        let mappings = certificate.checked_extension::<PolicyMappings>()?;
        let mappings = limited(mappings.map(|all| all.0).unwrap_or_default())?;
        level = map(level, &mappings, until_no_mapping > 0)?;
        let inhibit_any = certificate.checked_extension::<InhibitAnyPolicy>()?.map(|skip| skip.0);
        for (counter, limit) in [
            (&mut until_explicit, explicit),
            (&mut until_no_mapping, constraints.and_then(|all| all.inhibit_policy_mapping)),
            (&mut until_no_any, inhibit_any),
        ] {
            let step = u32::from(!certificate.is_self_issued());
            *counter = counter.saturating_sub(step).min(limit.unwrap_or(u32::MAX));
        }
    }
    if !required.is_empty() && !level.iter().any(|(policy, _)| required.contains(policy)) {
        return Err(CertificateError::UnlistedPolicy);
    }
    if until_explicit == 0 && level.is_empty() {
        return Err(CertificateError::NoExplicitPolicy);
    }
    Ok(())
}

/// Returns the policies that remain valid for a certificate that asserts `asserted` (§6.1.3 (d)).
fn descend(level: &Level, asserted: &[ObjectIdentifier], allows_any: bool) -> Level {
    let keeps_all = allows_any && asserted.contains(&ANY);
    let is_kept = |expected: &ObjectIdentifier| *expected != ANY && asserted.contains(expected);
    let mut next: Level =
        level.iter().filter(|pair| keeps_all || is_kept(&pair.1)).copied().collect();
    if level.contains(&(ANY, ANY)) {
        let unmatched =
            asserted.iter().filter(|policy| level.iter().all(|pair| pair.1 != **policy));
        next.extend(unmatched.map(|policy| (*policy, *policy)));
    }
    next
}

/// Applies a CA's policy mappings, or removes the mapped policies if mapping is inhibited (§6.1.4 (b)).
fn map(
    level: Level,
    mappings: &[PolicyMapping],
    is_allowed: bool,
) -> Result<Level, CertificateError> {
    let mut next = level.clone();
    next.retain(|pair| mappings.iter().all(|mapping| mapping.issuer_domain_policy != pair.1));
    for mapping in mappings {
        let from = mapping.issuer_domain_policy;
        let to = mapping.subject_domain_policy;
        if from == ANY || to == ANY {
            return Err(CertificateError::MapsAnyPolicy);
        }
        let mut origins: Vec<_> =
            level.iter().filter(|pair| pair.1 == from).map(|pair| pair.0).collect();
        if origins.is_empty() && level.contains(&(ANY, ANY)) {
            origins.push(from);
        }
        next.extend(origins.into_iter().filter(|_| is_allowed).map(|origin| (origin, to)));
        if next.len() > POLICIES_MAX {
            return Err(TOO_MANY);
        }
    }
    Ok(next)
}

fn limited<T>(items: Vec<T>) -> Result<Vec<T>, CertificateError> {
    if items.len() > POLICIES_MAX { Err(TOO_MANY) } else { Ok(items) }
}
