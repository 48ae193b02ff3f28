//! Enrollment.

use peat_gateway_api_types::{InboxCounts, RequestState};
use peat_gateway_identity::DeviceCode;
use peat_gateway_state::Actor;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{
    Certificate, EnrollmentRequest, EnrollmentToken, Revocation, RuleTerms,
};

use crate::enrollment::Applicant;
use crate::enrollment::admission::Admission;
use crate::enrollment::certificates::{NewCertificate, Renewal, RevocationRequest};
use crate::enrollment::inbox::InboxRequest;
use crate::enrollment::proof::Proof;
use crate::enrollment::requests::Approval;
use crate::enrollment::rules::{Rule, Simulation, SimulationInput};
use crate::enrollment::tokens::{CreatedToken, NewToken};
use crate::requests::scope::{PageCursor, Scope};
use crate::{Call, Error, Page, Reply, Service};

delegate! {
    async:
    enroll_with_proof(applicant: Applicant, proof: &Proof)
        -> Result<Reply<Admission>, Error> = enrollment.enroll_with_proof;
    enroll(applicant: Applicant) -> Result<Reply<Admission>, Error> = enrollment.enroll;
    certificates(call: &Call, org: &str, app: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<Certificate>>, Error> = certificates.list;
    expiring_certificates(call: &Call, org: &str, app: &str, within_ms: u64, limit: usize)
        -> Result<Reply<Vec<Certificate>>, Error> = certificates.list_expiring;
    certificate(call: &Call, org: &str, app: &str, node: &str)
        -> Result<Reply<Certificate>, Error> = certificates.get;
    issue_certificate(call: &Call, org: &str, app: &str, new: NewCertificate)
        -> Result<Reply<Certificate>, Error> = certificates.issue;
    register_certificate(call: &Call, org: &str, app: &str, encoded: Vec<u8>)
        -> Result<Reply<Certificate>, Error> = certificates.register;
    renew_certificate(renewal: Renewal) -> Result<Reply<Certificate>, Error> = enrollment.renew;
    revoke_certificate(call: &Call, org: &str, app: &str, node: &str, revoking: RevocationRequest)
        -> Result<Reply<crate::enrollment::certificates::Revoked>, Error> = certificates.revoke;
    revocations(call: &Call, org: &str, app: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<Revocation>>, Error> = certificates.list_revocations;
    own_certificate(org: &str, app: &str, key: PublicKey)
        -> Result<Option<Certificate>, Error> = gateway_certificates.get;
    certify_itself(org: &str, app: &str, key: PublicKey, actor: Actor)
        -> Result<Certificate, Error> = gateway_certificates.get_or_issue;
    inbox(call: &Call, scope: Scope, state: Option<RequestState>, after: PageCursor, limit: usize)
        -> Result<Reply<Page<InboxRequest>>, Error> = inbox.list;
    inbox_counts(call: &Call, scope: Scope) -> Result<Reply<InboxCounts>, Error> = inbox.count;
    enrollment_requests(call: &Call, org: &str, app: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<EnrollmentRequest>>, Error> = enrollment_requests.list;
    approve_enrollment(call: &Call, org: &str, app: &str, key: &str, approval: Approval)
        -> Result<Reply<Certificate>, Error> = enrollment_requests.approve;
    deny_enrollment(call: &Call, org: &str, app: &str, key: &str, reason: String)
        -> Result<Reply<EnrollmentRequest>, Error> = enrollment_requests.deny;
    reopen_enrollment(call: &Call, org: &str, app: &str, key: &str)
        -> Result<Reply<EnrollmentRequest>, Error> = enrollment_requests.reopen;
    rules(call: &Call, org: &str) -> Result<Reply<Vec<Rule>>, Error> = rules.list;
    rule(call: &Call, org: &str, id: &str) -> Result<Reply<Rule>, Error> = rules.get;
    put_rule(
        call: &Call, org: &str, id: Option<&str>, terms: RuleTerms, expected_revision: Option<u64>
    ) -> Result<Reply<Rule>, Error> = rules.put;
    delete_rule(call: &Call, org: &str, id: &str, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = rules.delete;
    simulate_rules(call: &Call, formation: (&str, &str), idp_id: Option<String>, specimen: SimulationInput)
        -> Result<Reply<Simulation>, Error> = rules.simulate;
    create_token(call: &Call, org: &str, new: NewToken)
        -> Result<Reply<CreatedToken>, Error> = enrollment_tokens.create;
    tokens(call: &Call, org: &str, app: &str, after: Option<&str>, limit: usize)
        -> Result<Reply<Page<EnrollmentToken>>, Error> = enrollment_tokens.list;
    token(call: &Call, org: &str, token: &str)
        -> Result<Reply<EnrollmentToken>, Error> = enrollment_tokens.get;
    revoke_token(call: &Call, org: &str, id: &str)
        -> Result<Reply<EnrollmentToken>, Error> = enrollment_tokens.revoke;
    delete_token(call: &Call, org: &str, id: &str)
        -> Result<Reply<()>, Error> = enrollment_tokens.delete;
    device_code_for_enrollment(source: &str, formation: (&str, &str), idp_id: Option<&str>)
        -> Result<Reply<DeviceCode>, Error> = enrollment.begin_device_code;
}

delegate! {
    device_refused(source: &str, org: &str) = enrollment.count_rejection;
}
