//! The single-node gateway's enrollment request, which has no proof of possession of the key.
//!
//! Anyone can name any key in such a request. It therefore needs the formation's credential every time, even for a
//! key that has a certificate, and the response never has the formation secret.

use peat_gateway_auth::service::expiry_time;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::EnrollmentPolicy;

use super::admission::Possession;
use super::attempts::DeviceRequest;
use super::tokens::usable_token;
use super::{Admission, Applicant, Enrollment, FormationRef};
use crate::{Error, Kind, Reply};

/// Returns the error for an enrollment request that lacks required fields. `problem` begins the message.
pub fn incomplete_request(ids: (&str, &str), pointer: &str, problem: &str) -> Error {
    let (org, app) = ids;
    let detail = format!(
        "{problem}. Send JSON with `public_key` (Ed25519, 64 hexadecimal digits), `node_id`, `timestamp_ms` (now \
         {now}) and `signature`: 128 hexadecimal digits, made with that key over the line 'peat-gateway enroll \
         {org}/{app} <timestamp_ms> <node_id>' without a newline. For devices of the single-node gateway, an \
         operator can allow requests with only `public_key` and `node_id`: `peat-gateway formation update {app} \
         --org {org} --allow-unsigned-for 30d` (see docs/operations/migrate.md)",
        now = unix_ms()
    );
    Error { kind: Kind::Unprocessable, ..Error::field("invalid_body", pointer, detail) }
}

impl Enrollment {
    /// Enrolls a device that sent no signature, if the formation currently allows that.
    ///
    /// # Errors
    /// Same as [`Enrollment::enroll`], plus `invalid_body` if a signature is required, and `policy_forbids` in
    /// a strict formation.
    pub async fn enroll_unsigned(&self, applicant: Applicant) -> Result<Reply<Admission>, Error> {
        let request = DeviceRequest::from(&applicant);
        self.rate_limited(request, Box::pin(self.admit_unsigned(&applicant))).await
    }

    async fn admit_unsigned(&self, applicant: &Applicant) -> Result<Reply<Admission>, Error> {
        let Applicant { org, app, .. } = applicant;
        let scope = FormationRef::parse(org, app)?;
        let ignores_token = {
            let snapshot = self.store.read_linearizable(0).await?;
            let now = expiry_time(snapshot.reader())?;
            let found = query::formation(snapshot.reader(), &scope.org, &scope.app)?;
            let Some(formation) =
                found.filter(|found| found.enrollment_settings().allows_unsigned_at(now))
            else {
                let problem = "missing fields `timestamp_ms` and `signature`: unsigned enrollment is off or has \
                               ended for this formation";
                return Err(incomplete_request((org, app), "/signature", problem));
            };
            match formation.enrollment_policy {
                EnrollmentPolicy::Strict => {
                    let detail = "this formation requires operator approval, and only a signed request can wait \
                                  for it: add `timestamp_ms` and `signature`";
                    return Err(Error::new(Kind::Forbidden, code::POLICY_FORBIDS, detail));
                }
                EnrollmentPolicy::Controlled => false,
                // The single-node gateway never looked at the credentials for an open formation.
                EnrollmentPolicy::Open => (applicant.token.as_ref())
                    .is_some_and(|token| usable_token(&snapshot, &scope, token, now).is_err()),
            }
        };
        let anonymous = ignores_token.then(|| Applicant {
            org: org.clone(),
            app: app.clone(),
            node_id: applicant.node_id.clone(),
            token: None,
            provider_credentials: Default::default(),
            source: applicant.source.clone(),
            request_id: applicant.request_id.clone(),
            ..*applicant
        });
        let applicant = anonymous.as_ref().unwrap_or(applicant);
        let mut reply = self.admit(applicant, None, Possession::Unproven).await?;
        if let Admission::Enrolled(enrolled) = &mut reply.value {
            enrolled.formation_secret = None;
        }
        Ok(reply)
    }
}
