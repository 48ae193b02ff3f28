//! The two-person rule: requesting and granting approvals. `apply` enforces the rule on the actions
//! themselves.

use crate::service::{Definition, Protocol, expiry_time, operation_of};
use peat_gateway_state::command::ChangeAccess;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Approval, GuardedAction, Person, Provider};
use peat_gateway_state::{Outcome, Reader, query};

use super::{Caller, Operation, Resource, SignedIn, authorize};
use crate::retention::check_retention;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, Snapshot, existing_organization, org_id, unexpected};

/// Maximum size in bytes of the description of a change. A larger change can't be approved. It still fits in one
/// argument of a command line.
const DESCRIPTION_BYTES_MAX: usize = 100 << 10;

/// Manages the two-person rule and its approvals.
#[derive(Clone)]
pub struct Approvals {
    store: Store,
}

impl Approvals {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Returns whether an organization requires a second person's approval for dangerous actions.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn two_person_rule(&self, call: &Call, org: &str) -> Result<Reply<bool>, Error> {
        let snapshot = self.read_as_member(call, org).await?;
        Ok(Reply {
            value: query::has_two_person_rule(snapshot.reader(), &org_id(org)?)?,
            index: snapshot.index(),
        })
    }

    /// Enables or disables the two-person rule. Disabling it requires a second person's approval.
    ///
    /// # Errors
    /// `organization_not_found`, `approval_required`.
    pub async fn set_two_person_rule(
        &self,
        call: &Call,
        org: &str,
        enabled: bool,
    ) -> Result<Reply<bool>, Error> {
        authorize(&call.caller, Operation::ChangeAccess, Resource::Organization(org))?;
        let change = ChangeAccess::SetTwoPersonRule { org_id: org_id(org)?, enabled };
        Ok(self.store.propose(call, change.into()).await?.map(|_| enabled))
    }

    /// Lists the open approvals, oldest first. A caller without permission to read access records sees only
    /// approvals for actions that the caller may perform.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list(&self, call: &Call, org: &str) -> Result<Reply<Vec<Approval>>, Error> {
        let snapshot = self.read_as_member(call, org).await?;
        let sees_all = call.caller.may(Operation::ReadAccess, Resource::Organization(org));
        let mut value = query::owned_by::<Approval>(snapshot.reader(), Some(&org_id(org)?))?;
        let now = expiry_time(snapshot.reader())?;
        value.retain(|open| {
            open.is_open_at(now)
                && (sees_all || authorize_action(&call.caller, org, &open.act).is_ok())
        });
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Lists the open requests of all organizations on which the caller may decide, and the caller's own denied ones.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn list_for_caller(&self, call: &Call) -> Result<Reply<Vec<Approval>>, Error> {
        let principal = call.actor().principal;
        let list = move |reader: &dyn Reader, caller: &Caller| {
            let now = expiry_time(reader)?;
            let mut all = query::all_scoped::<Approval>(reader)?;
            all.retain(|one| {
                let resource = Resource::of(one.id.org.as_ref(), one.act.formation());
                now < one.expires_at()
                    && (one.denied_by.is_none() || one.requested_by == principal)
                    && caller.may(operation_of(&one.act), resource)
            });
            all.sort_by_key(|one| one.requested_at);
            Ok(all)
        };
        self.store.read_blocking(call, list).await
    }

    /// Requests a second person's approval for an action that the caller's roles allow.
    ///
    /// # Errors
    /// `person_needed`, `invalid_reason`, `formation_not_found`, `implausible_value`, `quota_exceeded`.
    pub async fn request(
        &self,
        call: &Call,
        org: &str,
        act: GuardedAction,
        reason: String,
    ) -> Result<Reply<Approval>, Error> {
        authorize_action(&call.caller, org, &act)?;
        if let GuardedAction::LimitHistory(retention) = act {
            check_retention("/act/retention", retention)?;
        }
        if let GuardedAction::Change(text) = &act
            && (!(1..=DESCRIPTION_BYTES_MAX).contains(&text.len())
                || text.contains(['\n', '\r', '\x1b']))
        {
            let detail = format!(
                "the description must be one line of 1 to {DESCRIPTION_BYTES_MAX} bytes; attempt the change, and \
                 use the description in the error"
            );
            return Err(Error::field("invalid_description", "/act/description", detail));
        }
        let id = ScopedId { org: Some(org_id(org)?), id: ulid::Ulid::generate().to_string() };
        self.propose_as_person(
            call,
            &act.clone(),
            ChangeAccess::RequestApproval { id, act, reason },
        )
        .await
    }

    /// Approves another person's request. The caller's own roles must allow the action.
    ///
    /// # Errors
    /// `not_found`, `person_needed`, `own_request`.
    pub async fn approve(
        &self,
        call: &Call,
        org: &str,
        approval: &str,
    ) -> Result<Reply<Approval>, Error> {
        let Approval { id, act, .. } = self.authorize_decision(call, org, approval).await?;
        self.propose_as_person(call, &act, ChangeAccess::Approve(id)).await
    }

    /// Withdraws or denies a request.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete(&self, call: &Call, org: &str, approval: &str) -> Result<Reply<()>, Error> {
        let id = self.authorize_decision(call, org, approval).await?.id;
        Ok(self.store.propose(call, ChangeAccess::DeleteApproval(id).into()).await?.map(drop))
    }

    async fn read_as_member(&self, call: &Call, org: &str) -> Result<Snapshot, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org_id(org)?)?;
        Ok(snapshot)
    }

    /// Returns an approval, if the caller may perform its action.
    async fn authorize_decision(
        &self,
        call: &Call,
        org: &str,
        approval: &str,
    ) -> Result<Approval, Error> {
        let snapshot = self.read_as_member(call, org).await?;
        let id = ScopedId { org: Some(org_id(org)?), id: approval.to_owned() };
        let found = query::scoped::<Approval>(snapshot.reader(), &id)?;
        let found = found.filter(|found| found.denied_by.is_none());
        let found = found.ok_or_else(|| Error::not_found("approval", approval))?;
        authorize_action(&call.caller, org, &found.act)?;
        Ok(found)
    }

    /// Denies API tokens, because one person could create a token and act as both requester and approver.
    async fn propose_as_person(
        &self,
        call: &Call,
        act: &GuardedAction,
        change: ChangeAccess,
    ) -> Result<Reply<Approval>, Error> {
        let is_program = call.caller.named().is_some_and(|named| {
            !matches!(named.signed_in, SignedIn::AdminToken | SignedIn::Person(_))
        });
        if is_program || matches!(call.caller, Caller::Open) {
            let detail =
                "only people can request or grant approvals: sign in with your own account";
            return Err(Error::new(Kind::Forbidden, "person_needed", detail));
        }
        let mut origin = call.caller.origin();
        if let Some(origin) = &mut origin
            && let Some(named) = call.caller.named()
            && let SignedIn::Person(person) = &named.signed_in
        {
            origin.aliases = aliases(self.store.read(call).await?.reader(), person)?;
            let resource = Resource::of(change.owner(), act.formation());
            let mut own = call.caller.grants().filter(|grant| grant.org_id.is_some());
            if own.any(|grant| resource.is_allowed_by(grant, operation_of(act))) {
                // The organization has accepted this person, whoever granted them a platform role.
                origin.bindings.clear();
            }
        }
        let reply = self.store.propose_from(call, change.into(), origin).await?;
        match reply.value {
            Outcome::Approval(approval) => Ok(Reply { value: *approval, index: reply.index }),
            other => Err(unexpected(&other)),
        }
    }
}

fn authorize_action(caller: &Caller, org: &str, act: &GuardedAction) -> Result<(), Error> {
    authorize(caller, operation_of(act), Resource::of(Some(&org_id(org)?), act.formation()))
}

/// Returns values that one human's accounts at different providers are likely to have in common.
fn aliases(state: &dyn Reader, person: &Person) -> Result<Vec<String>, Error> {
    let provider = query::scoped::<Provider>(state, &person.provider)?;
    let definition =
        provider.map(|provider| serde_json::from_str::<Definition>(&provider.settings));
    // Unrelated OpenID providers may both number their users from 1.
    let issuer = match definition.transpose().map_err(Error::internal)?.map(|found| found.protocol)
    {
        Some(Protocol::Oidc(settings)) => settings.issuer_url,
        _ => person.method.clone(),
    };
    let mut aliases = vec![person.name.to_lowercase(), format!("{issuer} {}", person.subject)];
    aliases.extend(person.subject.contains('@').then(|| person.subject.to_lowercase()));
    Ok(aliases)
}
