//! Authentication and access management.

use peat_gateway_cluster::Consistency;
use peat_gateway_state::command::EndProviderSessions;
use peat_gateway_state::record::{
    ApiToken, Approval, Grant, Grantee, GuardedAction, Person, RoleBinding, Session, TimedHash,
};

use crate::access::api_tokens::{CreatedApiToken, NewApiToken};
use crate::access::roles::{AccessCheck, AccessDecision};
use crate::access::{Credential, Listing, Secret};
use crate::{Call, Caller, Error, Page, Reply, Service};

delegate! {
    async:
    create_api_token(call: &Call, new: NewApiToken)
        -> Result<Reply<CreatedApiToken>, Error> = api_tokens.create;
    rotate_api_token(
        call: &Call, token: &str, expected_revision: Option<u64>, valid_for_ms: Option<u64>,
        overlap_ms: Option<u64>
    ) -> Result<Reply<CreatedApiToken>, Error> = api_tokens.rotate;
    delete_api_token(call: &Call, token: &str) -> Result<Reply<()>, Error> = api_tokens.delete;
    api_tokens(call: &Call, listing: &Listing)
        -> Result<Reply<Page<ApiToken>>, Error> = api_tokens.list;
    two_person_rule(call: &Call, org: &str)
        -> Result<Reply<bool>, Error> = approvals.two_person_rule;
    set_two_person_rule(call: &Call, org: &str, enabled: bool)
        -> Result<Reply<bool>, Error> = approvals.set_two_person_rule;
    approvals(call: &Call, org: &str) -> Result<Reply<Vec<Approval>>, Error> = approvals.list;
    request_approval(call: &Call, org: &str, act: GuardedAction, reason: String)
        -> Result<Reply<Approval>, Error> = approvals.request;
    approve_act(call: &Call, org: &str, approval: &str)
        -> Result<Reply<Approval>, Error> = approvals.approve;
    delete_approval(call: &Call, org: &str, approval: &str)
        -> Result<Reply<()>, Error> = approvals.delete;
    identify(credential: &Credential, consistency: Consistency)
        -> Result<Caller, Error> = authenticator.identify;
    refreshed(before: &Caller) -> Result<Caller, Error> = authenticator.refresh;
    grant_role(call: &Call, grantee: Grantee, grant: Grant)
        -> Result<Reply<RoleBinding>, Error> = roles.grant;
    preview_grant(call: &Call, grantee: Grantee, grant: Grant)
        -> Result<Reply<RoleBinding>, Error> = roles.preview_grant;
    withdraw_role(call: &Call, binding: &str) -> Result<Reply<()>, Error> = roles.revoke;
    role_bindings(call: &Call, listing: &Listing)
        -> Result<Reply<Page<RoleBinding>>, Error> = roles.list;
    try_out(call: &Call, question: AccessCheck) -> Result<Reply<AccessDecision>, Error> = roles.check_access;
    open_session(
        call: &Call, person: Person, proof: Option<TimedHash>, provider_session: Option<String>
    ) -> Result<Reply<Secret>, Error> = sessions.create;
    exchange_for_session(call: &Call, token: &str)
        -> Result<Reply<Secret>, Error> = sessions.exchange_token;
    sign_out(call: &Call, everywhere: bool) -> Result<Reply<()>, Error> = sessions.sign_out;
    end_session(call: &Call, session: &str) -> Result<Reply<()>, Error> = sessions.revoke;
    end_provider_sessions(call: &Call, which: EndProviderSessions)
        -> Result<Reply<()>, Error> = sessions.revoke_for_provider;
    sessions(call: &Call, listing: &Listing) -> Result<Reply<Page<Session>>, Error> = sessions.list;
    own_sessions(call: &Call) -> Result<Reply<Page<Session>>, Error> = sessions.list_own;
    admin_token_notice() -> Option<String> = authenticator.admin_token_notice;
}

delegate! {
    note_use(caller: &Caller, is_background: bool) = authenticator.record_use;
}
