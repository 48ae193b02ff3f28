//! Access to the API: providers, roles, API tokens, sessions, and the two-person rule.

mod accounts;
mod api_tokens;
mod approvals;
mod decisions;
mod directory;
mod directory_trust;
mod expiry;
mod lifecycle;
mod parties;
mod providers;
mod replay;
mod roles;
mod rows;
mod rules;
mod sessions;

pub(super) use approvals::consume_approval;
pub(super) use directory_trust::{change_directory, trust_all_directories};
pub(super) use expiry::{consume_credential, rewind_purging};
pub(super) use parties::accountable;
pub(super) use providers::refresh_providers;
pub(super) use replay::replay_access;
pub(super) use roles::delete_grants;
pub(super) use rules::{change_rule, check_attestation, delete_rules};
pub(super) use sessions::delete_sessions;

use super::work::{ApplyContext, Decided};
use crate::command::{Actor, ChangeAccess};
use crate::record::Session;

pub(super) fn decide(work: &mut ApplyContext<'_>, actor: &Actor, change: ChangeAccess) -> Decided {
    use ChangeAccess::*;
    if let Some(org) = change.owner() {
        work.parent_organization(org)?;
    }
    work.effects.configuration = !matches!(change, NoteTokenUse(_) | NoteSessionUse(_));
    let outcome = match change {
        PutProvider(command) => providers::put(work, actor, command),
        DeleteProvider { name, expected_revision } => {
            providers::delete(work, &name, expected_revision)
        }
        StoreFetched { name, revision, fetched, .. } => {
            providers::store_fetched(work, &name, revision, fetched)
        }
        GrantRole { grantee, grant } => roles::grant(work, actor, grantee, grant),
        WithdrawRole(id) => roles::revoke(work, &id),
        CreateApiToken(command) => api_tokens::create(work, actor, command),
        RotateApiToken(command) => api_tokens::rotate(work, actor, &command),
        DeleteApiToken(id) => api_tokens::delete(work, &id),
        NoteTokenUse(id) => api_tokens::record_use(work, &id),
        OpenSession(command) => sessions::open(work, actor, command),
        Lifecycle(change) => lifecycle::decide(work, actor, change),
        NoteSessionUse(id) => sessions::record_use(work, &id),
        EndSession(id) => rows::delete::<Session>(work, &id),
        EndOwnSessions(owner) => sessions::revoke_own(work, owner.as_ref(), &actor.principal),
        EndProviderSessions(command) => sessions::revoke_at_provider(work, &command),
        SetTwoPersonRule { org_id, enabled } => approvals::set_rule(work, &org_id, enabled),
        RequestApproval { id, act, reason } => approvals::request(work, actor, id, act, reason),
        Approve(id) => approvals::approve(work, actor, &id),
        DeleteApproval(id) => approvals::delete(work, actor, &id),
    }?;
    parties::record_sponsors(work, &outcome)?;
    Ok(outcome)
}
