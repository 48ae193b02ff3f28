//! Rate limits on rejected enrollments. A source that guesses tokens or floods a formation is soon blocked, and
//! its requests are not processed.
//!
//! Many devices can share one address behind a router, and one of them must not lock out the others. A device
//! therefore bypasses the limits if it presents a valid token or uses a key that has a certificate.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_auth::service::expiry_time;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::record::source_network;

use super::tokens::usable_token;
use super::{Applicant, Enrollment, FormationRef};
use crate::{Error, Kind};

/// The window over which rejections are counted.
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of rejections per source per window. Unknown devices at that source are then blocked until
/// the window ends.
const PER_SOURCE_MAX: u32 = 30;
/// Maximum number of rejections per organization per window, across all sources.
const PER_ORGANIZATION_MAX: u32 = 3000;
/// Maximum number of addresses, and of organizations, that are tracked. Further ones share one counter.
const COUNTED_MAX: usize = 16_384;
/// The key shared by all sources that don't fit in the table.
const OTHERS: &str = "";

/// This node's rejection counts for the current window.
#[derive(Debug)]
pub(crate) struct EnrollmentLimiter(Mutex<Window>);

#[derive(Debug)]
struct Window {
    began: Instant,
    sources: HashMap<String, u32>,
    organizations: HashMap<String, u32>,
}

impl Default for EnrollmentLimiter {
    fn default() -> Self {
        let sources = HashMap::new();
        let organizations = HashMap::new();
        Self(Mutex::new(Window { began: Instant::now(), sources, organizations }))
    }
}

impl Window {
    fn counted(counts: &HashMap<String, u32>, key: &str) -> u32 {
        let counted =
            if counts.len() >= COUNTED_MAX && !counts.contains_key(key) { OTHERS } else { key };
        counts.get(counted).copied().unwrap_or_default()
    }

    fn count(counts: &mut HashMap<String, u32>, key: &str) {
        let counted =
            if counts.len() >= COUNTED_MAX && !counts.contains_key(key) { OTHERS } else { key };
        *counts.entry(counted.to_owned()).or_default() += 1;
    }
}

impl EnrollmentLimiter {
    /// Blocks a source that was rejected too often in this window.
    ///
    /// # Errors
    /// `too_many_attempts`, which reveals nothing about the request's target.
    pub(super) fn check(&self, source: &str, org: &str) -> Result<(), Error> {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let age = window.began.elapsed();
        if age >= WINDOW {
            *window = Window {
                began: Instant::now(),
                sources: HashMap::new(),
                organizations: HashMap::new(),
            };
            return Ok(());
        }
        if Window::counted(&window.sources, &source_network(source)) >= PER_SOURCE_MAX
            || Window::counted(&window.organizations, org) >= PER_ORGANIZATION_MAX
        {
            let seconds = (WINDOW - age).as_secs() + 1;
            let detail = format!("too many rejected enrollments; try again in {seconds} s");
            return Err(Error::new(Kind::TooMany, "too_many_attempts", detail));
        }
        Ok(())
    }

    /// Counts a rejection.
    pub(super) fn record_rejection(&self, source: &str, org: &str) {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Window::count(&mut window.sources, &source_network(source));
        Window::count(&mut window.organizations, org);
    }

    /// Returns whether a source was rejected in this window.
    pub(super) fn has_rejections(&self, source: &str) -> bool {
        let window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        window.began.elapsed() < WINDOW
            && Window::counted(&window.sources, &source_network(source)) > 0
    }
}

/// The details of a device that determine whether its request is rate-limited.
pub(super) struct DeviceRequest<'a> {
    /// The device's address without the port, used to count rejections.
    pub(super) source: &'a str,
    pub(super) org: &'a str,
    pub(super) app: &'a str,
    /// The device's current or requested node ID.
    pub(super) node_id: &'a str,
    pub(super) key: PublicKey,
    /// The full request. `None` for a renewal.
    pub(super) applicant: Option<&'a Applicant>,
}

impl Enrollment {
    /// Counts a device request that was rejected before it reached the service. Malformed and unsigned requests
    /// count the same as invalid tokens.
    pub fn count_rejection(&self, source: &str, org: &str) {
        self.limiter.record_rejection(source, org);
    }

    /// Runs a device's request under the rate limits, and counts it if it is rejected.
    pub(super) async fn rate_limited<T>(
        &self,
        request: DeviceRequest<'_>,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let DeviceRequest { source, org, .. } = request;
        if let Err(too_many) = self.limiter.check(source, org)
            && !self.is_known(&request).await
        {
            return Err(too_many);
        }
        let done = work.await;
        // The gateway's own failures, such as overload, don't count against the device.
        let is_rejection = |error: &Error| {
            !matches!(error.kind, Kind::UnknownOutcome | Kind::Internal)
                && error.retry_after_seconds().is_none()
        };
        if done.as_ref().is_err_and(is_rejection) {
            self.limiter.record_rejection(source, org);
        }
        done
    }

    /// Returns whether a device presents a valid token or a certified key, according to this node's state.
    /// Possession of the key is verified later.
    async fn is_known(&self, request: &DeviceRequest<'_>) -> bool {
        if let Some(applicant) = request.applicant
            && matches!(Box::pin(self.has_signed_credential(applicant)).await, Ok(true))
        {
            return true;
        }
        let Ok(scope) = FormationRef::parse(request.org, request.app) else { return false };
        let Ok(snapshot) = self.store.read_local().await else { return false };
        let Ok(now) = expiry_time(snapshot.reader()) else { return false };
        let token = request.applicant.and_then(|applicant| applicant.token.as_deref());
        if token.is_some_and(|presented| usable_token(&snapshot, &scope, presented, now).is_ok()) {
            return true;
        }
        let node = MeshNodeId::from_trusted(request.node_id);
        let own = query::certificate(snapshot.reader(), &scope.org, &scope.app, &node);
        own.is_ok_and(|own| {
            own.is_some_and(|own| own.subject == request.key && own.is_valid_at(now))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_with_too_many_rejections_is_blocked_and_others_are_not() {
        let attempts = EnrollmentLimiter::default();
        for _ in 0..PER_SOURCE_MAX {
            attempts.check("192.0.2.1", "acme").unwrap();
            attempts.record_rejection("192.0.2.1", "acme");
        }
        let error = attempts.check("192.0.2.1", "acme").unwrap_err();
        assert_eq!((error.kind, error.code.as_ref()), (Kind::TooMany, "too_many_attempts"));
        attempts.check("192.0.2.2", "acme").unwrap();
        assert!(attempts.has_rejections("192.0.2.1") && !attempts.has_rejections("192.0.2.2"));
    }

    #[test]
    fn addresses_in_one_ipv6_network_count_as_one_source() {
        let attempts = EnrollmentLimiter::default();
        for number in 0..PER_SOURCE_MAX {
            attempts.record_rejection(&format!("2001:db8::{number:x}"), "acme");
        }
        assert!(attempts.check("2001:db8::ffff", "acme").is_err());
        attempts.check("2001:db8:0:1::", "acme").unwrap();
    }

    #[test]
    fn many_sources_hit_the_organization_limit_and_use_bounded_memory() {
        let attempts = EnrollmentLimiter::default();
        for number in 0..PER_ORGANIZATION_MAX {
            attempts.check(&number.to_string(), "acme").unwrap();
            attempts.record_rejection(&number.to_string(), "acme");
        }
        assert!(attempts.check("another", "acme").is_err());
        for number in 0..2 * COUNTED_MAX {
            attempts.record_rejection(&format!("source {number}"), &format!("org {number}"));
        }
        let window = attempts.0.lock().unwrap();
        assert!(window.sources.len() <= COUNTED_MAX + 1);
        assert!(window.organizations.len() <= COUNTED_MAX + 1);
    }
}
