//! Granting and revoking roles.

use super::{api_tokens, decisions, rows};
use crate::apply::work::{ApplyContext, Decided};
use crate::command::Actor;
use crate::ids::{AppId, OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{
    AccessSubject, ApiToken, Approval, BINDINGS_MAX, Grant, Grantee, Provider, RoleBinding,
};
use crate::space::Space;
use crate::{keys, query};

pub(super) fn grant(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    grantee: Grantee,
    grant: Grant,
) -> Decided {
    rows::check_grant(work, &grant, Some(&grantee.provider), &grantee.name)?;
    rows::existing::<Provider>(work, &grantee.provider)?;
    let binding = RoleBinding { grantee, grant, stamp: rows::stamp(work, actor) };
    rows::check_new::<RoleBinding>(work, &binding.id(), BINDINGS_MAX)?;
    decisions::record_grant(work, AccessSubject::Role(binding.id()))?;
    rows::put(work, &binding.id(), &binding)?;
    work.rows.put_record(Space::GranteeRole, keys::grantee_role(&binding), &binding)?;
    Ok(Outcome::RoleBinding(Box::new(binding)))
}

/// Deletes a binding so that no restore returns it.
pub(super) fn revoke(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    rows::existing::<RoleBinding>(work, id)?;
    decisions::record_end(work, AccessSubject::Role(id.clone()))?;
    delete(work, id)
}

pub(super) fn delete(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    let binding = rows::existing(work, id)?;
    work.rows.delete(Space::GranteeRole, keys::grantee_role(&binding))?;
    rows::delete::<RoleBinding>(work, id)
}

/// Deletes the roles, API tokens and approvals of an organization or of one formation, so that a later one
/// with the same ID doesn't inherit them. A restore that returns the owner also returns its roles.
pub(in crate::apply) fn delete_grants(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: Option<&AppId>,
) -> Decided<()> {
    let ends = |limited_to: Option<&AppId>| app.is_none() || limited_to == app;
    for binding in query::owned_by::<RoleBinding>(&work.rows, Some(org))? {
        if ends(binding.grant.app_id.as_ref()) {
            delete(work, &binding.id())?;
        }
    }
    for token in query::owned_by::<ApiToken>(&work.rows, Some(org))? {
        if ends(token.grant.app_id.as_ref()) {
            api_tokens::delete(work, &token.id)?;
        }
    }
    for approval in query::owned_by::<Approval>(&work.rows, Some(org))? {
        if ends(approval.act.formation()) {
            rows::delete::<Approval>(work, &approval.id)?;
        }
    }
    Ok(())
}
