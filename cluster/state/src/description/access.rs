//! The descriptions of changes to access.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use super::Approval::{InApply, Never, Reviewed};
use super::Audit::{As, Skipped};
use super::Effect::{Coordinates, EndsAccess, Grows};
use super::Permission::{Credential, OfTarget, Role};
use super::target::{Stored, entry, path};
use super::{Change, Description, Operation, Target, change, client};
use crate::audit_text::AuditTarget;
use crate::command::{ChangeAccess, ChangeLifecycle};
use crate::ids::ScopedId;
use crate::record::{AuditAction as Action, GuardedAction};

const MANAGES_ACCESS: super::Permission = Role(Operation::ChangeAccess);
const MANAGES_PROVIDERS: super::Permission = Role(Operation::ChangeProvider);

pub(super) fn describe(command: &ChangeAccess) -> Description<'_> {
    use ChangeAccess::*;
    let idp = |id| Target::scoped("idp", id);
    let owner = command.owner();
    let stored = |action, record| As(action).on(Target::stored(record));
    match command {
        PutProvider(c) => {
            let (effect, action) = match c.replaces_revision {
                None => (Grows, Action::CreateProvider),
                Some(_) if c.enabled && !c.ends_sessions => (Grows, Action::UpdateProvider),
                Some(_) => (EndsAccess, Action::UpdateProvider),
            };
            let approval = Reviewed(Change::Provider(c));
            client(effect, As(action).on(idp(&c.name)), MANAGES_PROVIDERS, approval)
        }
        DeleteProvider { name, .. } => {
            let approval = change(format!("delete the provider {name} with its role bindings"));
            client(
                EndsAccess,
                As(Action::DeleteProvider).on(idp(name)),
                MANAGES_PROVIDERS,
                approval,
            )
        }
        StoreFetched { name, summary, .. } => {
            let audit = As(Action::RefreshProviderMetadata);
            client(Grows, audit.on(idp(name).noting(summary)), Credential, Never)
        }
        GrantRole { grantee, grant } => {
            let target = Target::new(owner, path("binding", &grantee.binding_id(grant)));
            let audit = As(Action::GrantRole).on(target.noting(format!("{grant} to {grantee}")));
            client(Grows, audit, MANAGES_ACCESS, Reviewed(Change::Role(grantee, grant)))
        }
        WithdrawRole(id) => {
            let audit = stored(Action::WithdrawRole, Stored::Binding(id));
            client(EndsAccess, audit, MANAGES_ACCESS, Never)
        }
        CreateApiToken(c) => {
            let id = ScopedId { org: owner.cloned(), id: c.id.clone() };
            let target = Target::new(owner, path("api-token", &id));
            let note = AuditTarget::api_token_note(&c.name, &c.grant);
            let audit = As(Action::CreateApiToken).on(target.noting(note));
            client(Grows, audit, MANAGES_ACCESS, Reviewed(Change::NewToken(c)))
        }
        RotateApiToken(c) => {
            let audit = stored(Action::RotateApiToken, Stored::ApiToken(&c.id));
            client(EndsAccess, audit, MANAGES_ACCESS, Reviewed(Change::TokenRotation(c)))
        }
        DeleteApiToken(id) => {
            let audit = stored(Action::DeleteApiToken, Stored::ApiToken(id));
            client(EndsAccess, audit, MANAGES_ACCESS, Never)
        }
        NoteTokenUse(_) | NoteSessionUse(_) => {
            client(Coordinates, Skipped.on(Target::new(owner, "")), Credential, Never)
        }
        OpenSession(c) => {
            let audit = As(Action::SignIn).on(Target::scoped("session", &c.id));
            client(Coordinates, audit, Credential, Never)
        }
        EndSession(id) => {
            client(Coordinates, stored(Action::SignOut, Stored::Session(id)), OfTarget, Never)
        }
        EndOwnSessions(_) => {
            let audit = As(Action::SignOut).on(Target::new(owner, "session: everywhere"));
            client(Coordinates, audit, Credential, Never)
        }
        EndProviderSessions(c) => {
            let whose = c.subject.as_deref().or(c.provider_session.as_deref());
            let target = idp(&c.provider).noting(whose.unwrap_or("everybody"));
            client(Coordinates, As(Action::SignOut).on(target), Credential, Never)
        }
        SetTwoPersonRule { org_id, enabled } => {
            let (to, approval) =
                if *enabled { ("on", Never) } else { ("off", InApply(GuardedAction::LiftRule)) };
            let target = Target::new(owner, format!("organization/{org_id}")).noting(to);
            client(Grows, As(Action::SetTwoPersonRule).on(target), MANAGES_ACCESS, approval)
        }
        RequestApproval { id, act, reason } => {
            let target = Target::scoped("approval", id).noting(act).noting(reason);
            client(Coordinates, As(Action::RequestApproval).on(target), OfTarget, Never)
        }
        Approve(id) => {
            client(Coordinates, stored(Action::Approve, Stored::Approval(id)), OfTarget, Never)
        }
        DeleteApproval(id) => {
            let audit = stored(Action::DeleteApproval, Stored::Approval(id));
            client(Coordinates, audit, OfTarget, Never)
        }
        Lifecycle(command) => describe_lifecycle(command),
    }
}

fn describe_lifecycle(command: &ChangeLifecycle) -> Description<'_> {
    use ChangeLifecycle::*;
    let idp = |id| Target::scoped("idp", id);
    match command {
        RequestRevalidation(_) | RecordRevalidation { .. } | Confirm { .. } => {
            client(Coordinates, Skipped.on(Target::new(command.owner(), "")), Credential, Never)
        }
        // This usually ends only a session. If it also suspends API tokens, `apply` treats it as a revocation.
        Suspend(id) => {
            let audit = As(Action::SuspendPerson);
            client(Coordinates, audit.on(Target::stored(Stored::Session(id))), OfTarget, Never)
        }
        Offboard { provider, name } => {
            let audit = As(Action::OffboardPerson).on(idp(provider).noting(name));
            client(EndsAccess, audit, MANAGES_ACCESS, Never)
        }
        EnableScim { provider, valid_for_ms, .. } => {
            let audit = As(Action::IssueScimToken);
            let approval = change(format!(
                "issue a SCIM token for the provider {provider}, valid for {valid_for_ms} ms"
            ));
            // The new token replaces the old one, which may have leaked.
            client(
                EndsAccess,
                audit.on(idp(provider).noting("new token")),
                MANAGES_PROVIDERS,
                approval,
            )
        }
        DisableScim(provider) => {
            let audit = As(Action::DisableScim);
            // Afterward, the provider's claims decide alone.
            let approval = change(format!("disable SCIM for the provider {provider}"));
            client(EndsAccess, audit.on(idp(provider).noting("off")), MANAGES_PROVIDERS, approval)
        }
        PutEntry(c) => {
            let action = if c.content.is_active { Action::Provision } else { Action::Deprovision };
            let effect =
                if c.content.is_active && c.removed.is_empty() { Grows } else { EndsAccess };
            let target = idp(&c.provider).noting(entry(c.kind, &c.content.name));
            client(effect, As(action).on(target), Credential, Never)
        }
        DeleteEntry { provider, kind, id } => {
            let target = Target::stored(Stored::Entry(provider, *kind, id));
            client(EndsAccess, As(Action::Deprovision).on(target), Credential, Never)
        }
    }
}
