//! Decides when a running node renews its certificate, which is also how it learns a rotated secret.

use std::time::Duration;

use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::node::LinkFailure;
use peat_gateway_state::record::renew_after;
use tokio::time::Instant;

/// The delay after an attempt. It doubles for as long as the reason for renewing persists.
const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(60);

/// Paces the attempts to renew.
pub(super) struct RenewalSchedule {
    /// Whether the node can reach the gateway without knowing its endpoint ID, which changes with the secret.
    is_over_http: bool,
    next: Instant,
    delay: Duration,
}

impl RenewalSchedule {
    pub(super) fn new(is_over_http: bool) -> Self {
        Self { is_over_http, next: Instant::now(), delay: DELAY_MIN }
    }

    /// Returns whether to start an attempt now.
    pub(super) fn is_due<'f>(
        &mut self,
        is_fresh: bool,
        mut failures: impl Iterator<Item = &'f LinkFailure>,
    ) -> bool {
        let may_help = |failure: &LinkFailure| {
            self.is_over_http
                || matches!(failure, LinkFailure::CertificateRequired | LinkFailure::NotAMember)
        };
        if is_fresh && !failures.any(may_help) {
            self.delay = DELAY_MIN;
            return false;
        }
        Instant::now() >= self.next
    }

    /// Records the end of an attempt. The next one comes before the node's certificate expires.
    pub(super) fn attempted(&mut self, certificate: Option<&MeshCertificate>, now_ms: u64) {
        let left_ms = certificate.and_then(|one| one.claims().expires_at_ms.checked_sub(now_ms));
        let half = left_ms.map_or(DELAY_MAX, |ms| Duration::from_millis(ms / 2).max(DELAY_MIN));
        self.next = Instant::now() + self.delay.min(half);
        self.delay = DELAY_MAX.min(self.delay * 2);
    }
}

/// Whether a certificate is valid and not yet due for renewal.
pub(super) fn is_fresh(certificate: &MeshCertificate, now_ms: u64) -> bool {
    let claims = certificate.claims();
    let due = renew_after(claims.issued_at_ms, claims.expires_at_ms);
    certificate.valid_at(now_ms) && due.is_none_or(|due| now_ms < due)
}

#[cfg(test)]
mod tests {
    use peat_gateway_crypto::ed25519::KeyPair;
    use peat_gateway_mesh::certificate::{Claims, Permissions, Tier};

    use super::*;

    #[test]
    fn certificate_is_fresh_for_two_thirds_of_its_lifetime() {
        let claims = |expires_at_ms| Claims {
            subject_key: [1; 32],
            mesh_id: "0123ABCD".into(),
            node_id: "unit-1".into(),
            tier: Tier::Edge,
            permissions: Permissions::default(),
            issued_at_ms: 1000,
            expires_at_ms,
        };
        let key = KeyPair::from_seed(&[1; 32]);
        let issue = |expires_at_ms| MeshCertificate::issue(claims(expires_at_ms), &key).unwrap();
        let fresh = |now_ms| is_fresh(&issue(1300), now_ms);
        assert_eq!([999, 1000, 1199, 1200, 1300].map(fresh), [false, true, true, false, false]);
        assert!(is_fresh(&issue(0), u64::MAX));
    }
}
