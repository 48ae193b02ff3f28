//! Enrollment over the mesh protocol, for devices that connect to the gateway's endpoint in a formation.
//!
//! ```text
//!   device ── peat/enroll/1 ──► endpoint of the formation ──► EnrollmentHandler ──┐
//!   device ── POST …/enroll ──► api ──────────────────────────────────────────────┴─► Enrollment::enroll decides
//! ```

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_control::enrollment::{Admission, Applicant, Enrollment, proof, tier_from_wire};
use peat_gateway_control::rejections::RejectionLog;
use peat_gateway_control::{Caller, Error, Kind};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::admission::Enroll;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::enrollment::{
    Application, Decision, EnrollmentError, EnrollmentRequest, EnrollmentResponse,
    ExplainedResponse,
};
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::outcome::code;
use zeroize::Zeroizing;

/// The reason for a pending response if the gateway is at fault. The details are not for unauthenticated devices.
pub(super) const UNAVAILABLE: &str = "the gateway can't decide on enrollments at the moment";

/// Handles enrollment requests for one formation.
pub(crate) struct EnrollmentHandler {
    pub(crate) enrollment: Arc<Enrollment>,
    pub(crate) rejections: RejectionLog,
    pub(crate) org: OrgId,
    pub(crate) app: AppId,
    pub(crate) mesh_id: String,
}

impl fmt::Debug for EnrollmentHandler {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("EnrollmentHandler").field("app", &self.app).finish_non_exhaustive()
    }
}

impl Enroll for EnrollmentHandler {
    fn enroll(
        &self,
        request: EnrollmentRequest,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        async move {
            let source = source(from);
            let timestamp_ms = request.application().timestamp_ms;
            match self.decide(&request, &source).await {
                Ok(decision) => {
                    ExplainedResponse::from(EnrollmentResponse { decision, timestamp_ms })
                }
                Err(error) => self.rejection(&error, &source, timestamp_ms),
            }
        }
        .boxed()
    }

    fn refused(&self, why: &EnrollmentError, from: Option<SocketAddr>) {
        let source = source(from);
        self.enrollment.count_rejection(&source, self.org.as_str());
        self.audit(&source, rejection_code(why));
    }
}

/// Returns the audit log's code for an invalid request.
pub(super) fn rejection_code(why: &EnrollmentError) -> &'static str {
    match why {
        EnrollmentError::BadSignature => "proof_refused",
        _ => "malformed_request",
    }
}

/// Formats a device's address the same way as the API.
pub(super) fn source(from: Option<SocketAddr>) -> String {
    from.map_or_else(String::new, |from| from.ip().to_canonical().to_string())
}

impl EnrollmentHandler {
    async fn decide(&self, request: &EnrollmentRequest, source: &str) -> Result<Decision, Error> {
        let application = request.application();
        self.check(application)
            .inspect_err(|_| self.enrollment.count_rejection(source, self.org.as_str()))?;
        // A token that isn't UTF-8 is rejected like an unknown token.
        let token = String::from_utf8_lossy(&application.token).into_owned();
        let applicant = Applicant {
            org: self.org.as_str().to_owned(),
            app: self.app.as_str().to_owned(),
            key: PublicKey(request.subject_key()),
            node_id: application.node_id.clone(),
            tier: Some(tier_from_wire(application.requested_tier)),
            token: Some(Zeroizing::new(token)).filter(|token| !token.is_empty()),
            provider_credentials: Default::default(),
            source: source.to_owned(),
            request_id: ulid::Ulid::generate().to_string(),
        };
        match self.enrollment.enroll(applicant).await?.value {
            Admission::Enrolled(enrolled) => {
                let certificate = MeshCertificate::decode(&enrolled.certificate.encoded)
                    .map_err(Error::internal)?;
                let formation_secret = enrolled.formation_secret;
                Ok(Decision::Approved { certificate: Box::new(certificate), formation_secret })
            }
            Admission::Unapproved { .. } => Ok(Decision::Pending),
            Admission::Waiting(request) => Ok(match request.denied {
                Some(reason) => Decision::Denied { reason },
                None => Decision::Pending,
            }),
        }
    }

    /// Validates the fields that are specific to the mesh enrollment protocol.
    fn check(&self, application: &Application) -> Result<(), Error> {
        if application.mesh_id != self.mesh_id {
            let detail =
                format!("mesh ID mismatch: expected {}, got {}", self.mesh_id, application.mesh_id);
            return Err(Error::new(Kind::Invalid, "mesh_id_mismatch", detail));
        }
        proof::check_time(application.timestamp_ms, unix_ms())
    }

    /// Converts an error to the response for the device. Devices stop retrying after a denial, so a transient
    /// error is returned as pending, with its reason.
    fn rejection(&self, error: &Error, source: &str, timestamp_ms: u64) -> ExplainedResponse {
        let reason = error.detail.clone();
        match error.kind {
            Kind::Internal | Kind::UnknownOutcome => {
                let org = &self.org;
                let app = &self.app;
                let error: &dyn std::error::Error = error;
                tracing::error!(%org, %app, error, "failed to enroll device");
                return ExplainedResponse::pending(UNAVAILABLE, timestamp_ms);
            }
            // The gateway is at fault, so the device should retry.
            Kind::Unavailable | Kind::NoSpace => {
                return ExplainedResponse::pending(UNAVAILABLE, timestamp_ms);
            }
            // A rejection by `apply` already has an audit entry.
            _ if error.audited => {}
            _ => self.audit(source, &error.code),
        }
        let decision = match &*error.code {
            code::KEY_REVOKED => Decision::Revoked { reason },
            _ if error.kind == Kind::TooMany => {
                return ExplainedResponse::pending(reason, timestamp_ms);
            }
            _ => Decision::Denied { reason },
        };
        EnrollmentResponse { decision, timestamp_ms }.into()
    }

    /// Counts a rejection for the audit log.
    fn audit(&self, source: &str, code: &str) {
        let target = format!("peat/enroll/1 {}/{}", self.org, self.app);
        self.rejections.counts().count(source, &Caller::Anonymous, target, code.to_owned());
    }
}
