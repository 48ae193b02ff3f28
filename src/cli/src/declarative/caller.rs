//! Determines whether the caller may make a change, and whether the change takes away the caller's own access.

use peat_gateway_api_types::{HeldGrantView, SessionView, SinkType};

use super::permissions::holds;
use super::plan::{Action, Change};
use super::resource::{Key, Kind, Resource, Spec, provider_of};

/// Returns the permissions that a change needs and the caller lacks. `of_role` lists a role's permissions.
pub(super) fn missing_permissions<'r>(
    session: &SessionView,
    change: &Change<'_>,
    of_role: impl Fn(&str) -> &'r [String],
) -> Vec<String> {
    let resource = change.resource();
    let mut needed = permissions(session, change);
    // Nobody can grant a permission that they don't have.
    if let Action::Create(_) = change.action
        && let Spec::RoleBinding(binding) = &resource.spec
    {
        needed.extend(of_role(&binding.role).iter().cloned());
    }
    let (org, app) = match (&resource.spec, change.action) {
        (Spec::Organization(_), Action::Create(_)) => (None, None),
        (Spec::Organization(organization), _) => (Some(&organization.org_id), None),
        (Spec::Formation(formation), Action::Update(..) | Action::Delete(_)) => {
            (resource.org.as_ref(), formation.app_id.as_ref())
        }
        _ => (resource.org.as_ref(), None),
    };
    needed.retain(|permission| !holds(session, permission, org, app));
    needed
}

fn permissions(session: &SessionView, change: &Change<'_>) -> Vec<String> {
    let resource = change.resource();
    let verb = change.verb();
    let is_update = matches!(change.action, Action::Update(..));
    let (basic, additional) = match &resource.spec {
        Spec::Organization(_) => (
            format!("organization:{verb}"),
            (is_update && change.touches("quotas")).then_some("organization:change-quotas"),
        ),
        Spec::Formation(_) => (
            format!("formation:{verb}"),
            (is_update && (change.touches("enrollment") || change.touches("enrollment_policy")))
                .then_some("formation:change-admission"),
        ),
        Spec::Sink(sink) => {
            let is_webhook = matches!(sink.sink_type, Some(SinkType::Webhook(_)));
            // Only the gateway knows which servers the outbound list names for an administrator. Its validation decides.
            let is_administrator =
                holds(session, "organization:update", resource.org.as_ref(), None);
            let reaches_inside = change.touches_destination() && !is_webhook && !is_administrator;
            (format!("sink:{verb}"), reaches_inside.then_some("sink:reach-inside"))
        }
        Spec::CollectionPolicies(_) => ("formation:update".to_owned(), None),
        Spec::Setting(setting) => {
            (setting.declaration.permissions[usize::from(resource.org.is_none())].to_owned(), None)
        }
        Spec::HistoryRetention(_) => ("organization:change-retention".to_owned(), None),
        Spec::Provider(_) => ("idp:change".to_owned(), None),
        Spec::Rule(_) => ("policy-rule:change".to_owned(), None),
        Spec::RoleBinding(_) | Spec::TwoPersonRule(_) => ("access:change".to_owned(), None),
    };
    [basic].into_iter().chain(additional.map(str::to_owned)).collect()
}

/// Returns how a change takes away access that the caller is using, if it does.
pub(super) fn lockout(session: &SessionView, change: &Change<'_>) -> Option<&'static str> {
    let stored = change.stored()?;
    let Resource { org, spec } = &stored.resource;
    if let Spec::Provider(_) = spec {
        let (owner, id) = provider_of(session.holder.provider.as_deref()?);
        let is_cosmetic = matches!(change.action, Action::Update(..))
            && change.fields.iter().all(|one| one.field == "display_name");
        return (Key::new(owner, Kind::Provider, id) == stored.resource.key() && !is_cosmetic)
            .then_some("you are signed in through this provider");
    }
    let id = Some(&stored.id);
    let depends = |HeldGrantView { grant, binding_id }: &HeldGrantView| match spec {
        Spec::RoleBinding(_) => binding_id.as_ref() == id,
        Spec::Organization(_) => grant.org_id.as_ref() == id,
        Spec::Formation(_) => grant.org_id == *org && grant.app_id.as_ref() == id,
        _ => false,
    };
    (matches!(change.action, Action::Delete(_)) && session.grants.iter().any(depends))
        .then_some("deleting it takes away one of your own roles")
}
