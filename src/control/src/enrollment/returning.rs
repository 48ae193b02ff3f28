//! Devices that return after their certificate has expired. One that proves its key and has no usable credential
//! becomes a pending enrollment, whatever the formation's policy.

use peat_gateway_auth::service::expiry_time;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::RequestEnrollment;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::EnrollmentRequest;
use peat_gateway_state::{Actor, Command, Envelope, Outcome, query};

use super::admission::{OPEN_TIER, dry_run};
use super::proof::Claim;
use super::{Admission, Applicant, Enrollment, FormationRef};
use crate::{Error, Kind, Reply};

impl Enrollment {
    /// Records the request of a returning device whose credential was rejected. Any other device gets `rejection`.
    pub(super) async fn admit_returning(
        &self,
        applicant: &Applicant,
        claim: Option<Claim>,
        rejection: Error,
    ) -> Result<Reply<Admission>, Error> {
        if !matches!(rejection.kind, Kind::Unauthenticated | Kind::Forbidden)
            && ![code::PROOF_USED, code::CERTIFICATE_EXPIRED].contains(&&*rejection.code)
        {
            return Err(rejection);
        }
        let FormationRef { org, app, .. } = FormationRef::parse(&applicant.org, &applicant.app)?;
        let snapshot = self.store.read_local().await?;
        let now = expiry_time(snapshot.reader())?;
        let former = query::returning_node(snapshot.reader(), (&org, &app), &applicant.key, now)?;
        drop(snapshot);
        if former.is_none_or(|former| former.as_str() != applicant.node_id) {
            return Err(rejection);
        }
        if let Some(claim) = claim {
            self.cpu_pool.run(move |_| claim.check(unix_ms())).await?;
        }
        let device = (applicant.source.as_str(), applicant.request_id.as_str());
        let request =
            self.record_return((&org, &app), applicant.key, device).await?.ok_or(rejection)?;
        Ok(Reply { index: request.revision, value: Admission::Waiting(Box::new(request)) })
    }

    /// Returns the request of a device whose certificate has expired, and records it if it is new. `None` for any
    /// other key. The caller must have seen the device prove its key.
    ///
    /// # Errors
    /// `key_revoked`, `node_id_taken`, `too_many_requests`, `formation_suspended`.
    pub async fn record_return(
        &self,
        ids: (&OrgId, &AppId),
        key: PublicKey,
        origin: (&str, &str),
    ) -> Result<Option<EnrollmentRequest>, Error> {
        let (org, app) = ids;
        let (source, request_id) = origin;
        let snapshot = self.store.read_local().await?;
        let reader = snapshot.reader();
        let former = query::returning_node(reader, (org, app), &key, expiry_time(reader)?)?;
        let Some(node_id) = former else {
            return Ok(None);
        };
        if let Some(request) = query::enrollment_request(reader, org, app, &key)? {
            return Ok(Some(request));
        }
        let expired = query::certificate(reader, org, app, &node_id)?;
        let actor = Actor {
            principal: format!("device/{node_id}"),
            source: source.to_owned(),
            request_id: request_id.to_owned(),
            method: None,
        };
        let request = RequestEnrollment {
            org_id: org.clone(),
            app_id: app.clone(),
            subject: key,
            node_id,
            tier: expired.map_or(OPEN_TIER, |expired| expired.tier),
        };
        let envelope = Envelope::new(actor, Command::RequestEnrollment(request));
        // The device keeps trying, and each rejection by `apply` would stay in the audit log.
        dry_run(&snapshot, &envelope)?;
        drop(snapshot);
        Ok(match self.store.propose_envelope(&envelope).await?.value {
            Outcome::EnrollmentRequest(request) => Some(*request),
            _ => None,
        })
    }
}
