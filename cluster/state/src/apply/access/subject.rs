//! Audit log descriptions of access changes.

use crate::command::{ChangeAccess, ChangeLifecycle};
use crate::ids::ScopedId;
use crate::query::{self, Scoped};
use crate::record::{ApiToken, Approval, AuditAction as Action, EntryKind, RoleBinding, Session};
use crate::space::{ReadError, Reader};

/// Returns the action and target of a change's audit entry; `None` if the change only records a use.
///
/// A target ends with a summary of the record, because the record may be gone when the log is read.
pub(in crate::apply) fn subject(
    rows: &dyn Reader,
    change: &ChangeAccess,
) -> Result<Option<(Action, String)>, ReadError> {
    use ChangeAccess::*;
    let token = |id| described(rows, "api-token", id, |token: ApiToken| token.name);
    let approval = |id| {
        described(rows, "approval", id, |open: Approval| {
            format!("{} by {}", open.act, open.requested_by)
        })
    };
    Ok(Some(match change {
        PutProvider(c) if c.replaces_revision.is_none() => {
            (Action::CreateProvider, path("idp", &c.name))
        }
        PutProvider(c) => (Action::UpdateProvider, path("idp", &c.name)),
        StoreFetched { name, summary, .. } => {
            (Action::UpdateProvider, format!("{}: {summary}", path("idp", name)))
        }
        DeleteProvider { name, .. } => (Action::DeleteProvider, path("idp", name)),
        GrantRole { grantee, grant } => (
            Action::GrantRole,
            format!("{}: {grant} to {grantee}", path("binding", &grantee.binding_id(grant))),
        ),
        WithdrawRole(id) => {
            let summarize =
                |binding: RoleBinding| format!("{} from {}", binding.grant, binding.grantee);
            (Action::WithdrawRole, described(rows, "binding", id, summarize)?)
        }
        CreateApiToken(c) => {
            let id = ScopedId { org: c.grant.org_id.clone(), id: c.id.clone() };
            (
                Action::CreateApiToken,
                format!("{}: {} as {}", path("api-token", &id), c.name, c.grant),
            )
        }
        RotateApiToken(c) => (Action::RotateApiToken, token(&c.id)?),
        DeleteApiToken(id) => (Action::DeleteApiToken, token(id)?),
        OpenSession(c) => (Action::SignIn, path("session", &c.id)),
        EndSession(id) => {
            (Action::SignOut, described(rows, "session", id, |session: Session| session.principal)?)
        }
        Lifecycle(change) => return lifecycle_subject(rows, change),
        EndOwnSessions(_) => (Action::SignOut, "session: everywhere".to_owned()),
        EndProviderSessions(c) => {
            let whose =
                c.subject.as_deref().or(c.provider_session.as_deref()).unwrap_or("everybody");
            (Action::SignOut, format!("{}: {whose}", path("idp", &c.provider)))
        }
        SetTwoPersonRule { org_id, enabled } => {
            let to = if *enabled { "on" } else { "off" };
            (Action::SetTwoPersonRule, format!("organization/{org_id}: {to}"))
        }
        RequestApproval { id, act, reason } => {
            (Action::RequestApproval, format!("{}: {act}: {reason}", path("approval", id)))
        }
        Approve(id) => (Action::Approve, approval(id)?),
        DeleteApproval(id) => (Action::DeleteApproval, approval(id)?),
        NoteTokenUse(_) | NoteSessionUse(_) => return Ok(None),
    }))
}

fn lifecycle_subject(
    rows: &dyn Reader,
    change: &ChangeLifecycle,
) -> Result<Option<(Action, String)>, ReadError> {
    use ChangeLifecycle::*;
    let entry = |provider, kind, name: &str| {
        let noun = if kind == EntryKind::User { "user" } else { "group" };
        format!("{}: {noun} {name}", path("idp", provider))
    };
    Ok(Some(match change {
        RequestRevalidation(_) | RecordRevalidation { .. } | Confirm { .. } => return Ok(None),
        Suspend(id) => {
            (Action::SignOut, described(rows, "session", id, |session: Session| session.principal)?)
        }
        Offboard { provider, name } => {
            (Action::OffboardPerson, format!("{}: {name}", path("idp", provider)))
        }
        EnableScim { provider, .. } => {
            (Action::ChangeScim, format!("{}: new token", path("idp", provider)))
        }
        DisableScim(provider) => (Action::ChangeScim, format!("{}: off", path("idp", provider))),
        PutEntry(c) => {
            let action = if c.content.is_active { Action::Provision } else { Action::Deprovision };
            (action, entry(&c.provider, c.kind, &c.content.name))
        }
        DeleteEntry { provider, kind, id } => {
            let stored = query::directory_entry(rows, provider, *kind, id)?;
            let name = stored.as_ref().map_or(id, |stored| &stored.content.name);
            (Action::Deprovision, entry(provider, *kind, name))
        }
    }))
}

pub(in crate::apply) fn path(kind: &str, id: &ScopedId) -> String {
    match &id.org {
        Some(org) => format!("{kind}/{org}/{}", id.id),
        None => format!("{kind}/{}", id.id),
    }
}

fn described<T: Scoped>(
    rows: &dyn Reader,
    kind: &str,
    id: &ScopedId,
    summarize: fn(T) -> String,
) -> Result<String, ReadError> {
    Ok(match query::scoped(rows, id)? {
        Some(record) => format!("{}: {}", path(kind, id), summarize(record)),
        None => path(kind, id),
    })
}
