//! Publishes the expiration of device certificates and of the peer CA bundle in the metrics, and describes
//! TLS certificates that are about to expire.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::metrics::{catalog, register};
use peat_gateway_host::pem;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind};
use peat_gateway_state::query;
use tokio::task::spawn_blocking;

use super::Context;

/// Certificates that expire within this time (7 days) are counted.
const WARNING_PERIOD_MS: u64 = 7 * 86_400_000;
/// A TLS certificate that expires within this time (14 days) is a problem.
const TLS_WARNING_MS: u64 = 14 * 86_400_000;
/// A long-lived API certificate is a problem this long before it expires (60 days). It is renewed by hand, and perhaps
/// carried to a site without a network.
const API_WARNING_MS: u64 = 60 * 86_400_000;
/// How often expiring certificates are counted.
const INTERVAL: Duration = Duration::from_secs(60);

/// Counts expiring certificates in this node's applied state and reads the CA bundle, until dropped.
pub(super) async fn watch(Context { registry, handle, peer_ca, .. }: Context) {
    let gauge = register(&registry, catalog::CERTIFICATES_EXPIRING.int_gauge());
    let ca_expiry = register(&registry, catalog::PEER_CA_EXPIRY.int_gauge());
    let refresh = async move || {
        let peer_ca = peer_ca.clone();
        // An unusable file keeps the previous value, and is reported when it is reloaded.
        if let Some(seconds) = spawn_blocking(move || first_expiration(&peer_ca?)).await? {
            ca_expiry.set(seconds.cast_signed());
        }
        let now = unix_ms();
        let count = handle
            .query_local(move |view| query::count_expiring(view, now, now + WARNING_PERIOD_MS));
        gauge.set(i64::try_from(count.await?).unwrap_or(i64::MAX));
        Ok(())
    };
    Periodic::new("count expiring certificates", INTERVAL).run(refresh).await;
}

/// Returns the earliest expiration of a bundle's certificates, in Unix seconds.
pub(super) fn first_expiration(bundle: &Path) -> Option<u64> {
    let certificates = pem::parse_certificates(&pem::read_file(bundle).ok()?).ok()?;
    let periods = certificates.iter().filter_map(|one| pem::validity_period(one).ok());
    Some(periods.map(|period| period.end).min()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// One of a node's TLS certificates.
#[derive(Clone, Copy)]
pub(super) enum TlsCertificate {
    Api { valid_from: SystemTime },
    Peer,
    PeerCa,
}

impl TlsCertificate {
    /// Returns the `subject` of its problem. Notifiers store it, so it never changes.
    fn subject(self) -> &'static str {
        match self {
            Self::Api { .. } => "API's TLS",
            Self::Peer => "peer",
            Self::PeerCa => "peer CA",
        }
    }

    /// Returns the Unix time in ms from which it is a problem.
    fn due_at(self, expires_at: u64) -> u64 {
        let latest = expires_at.saturating_sub(TLS_WARNING_MS);
        let Self::Api { valid_from } = self else { return latest };
        let issued_at = unix_ms_of(valid_from).unwrap_or_default();
        latest.min(super::due_at(issued_at, expires_at, API_WARNING_MS))
    }

    fn description(self) -> &'static str {
        match self {
            Self::Api { .. } => "the API's TLS certificate",
            Self::Peer => "the peer certificate",
            Self::PeerCa => "the peer CA certificate",
        }
    }
}

fn unix_ms_of(time: SystemTime) -> Option<u64> {
    time.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
}

/// Returns the problems of a node's TLS certificates, given when each expires.
pub(super) fn tls_problems(
    certificates: [Option<(TlsCertificate, SystemTime)>; 3],
) -> Vec<Problem> {
    let problem = |(certificate, expires): (TlsCertificate, SystemTime)| {
        let expires_at = unix_ms_of(expires)?;
        let verb = if expires_at <= unix_ms() { "expired" } else { "expires" };
        let message =
            format!("{} {verb} at {}", certificate.description(), super::timestamp(expires_at));
        let is_due = certificate.due_at(expires_at) <= unix_ms();
        is_due.then(|| {
            Problem::new(ProblemKind::TLS_EXPIRY, message).about(certificate.subject().to_owned())
        })
    };
    certificates.into_iter().flatten().filter_map(problem).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_lived_api_certificate_is_announced_earlier() {
        let is_announced = |lifetime_days: u64, days_left: u64| {
            let expires = SystemTime::now() + Duration::from_hours(24 * days_left);
            let valid_from = expires - Duration::from_hours(24 * lifetime_days);
            !tls_problems([Some((TlsCertificate::Api { valid_from }, expires)), None, None])
                .is_empty()
        };
        assert!(is_announced(824, 59) && !is_announced(824, 61));
        // ACME clients renew at a third.
        assert!(is_announced(90, 22) && !is_announced(90, 29));
        assert!(is_announced(20, 13) && !is_announced(20, 15));
    }
}
