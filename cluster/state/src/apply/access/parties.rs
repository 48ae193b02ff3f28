//! Decides whether a requester and an approver are two independent people.

use super::rows;
use crate::apply::work::{ApplyContext, Decided, reject};
use crate::command::Origin;
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{ApiToken, Identity, Party, Provider, Sponsor};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Maximum number of sponsors per record. Beyond that, the oldest are dropped.
const SPONSORS_MAX: usize = 64;

/// Returns the identity that is accountable for a request: the caller, or the creator of the caller's API token.
pub(in crate::apply) fn accountable(work: &ApplyContext<'_>, origin: &Origin) -> Decided<Identity> {
    let creator = match &origin.identity {
        Identity::Token(id) => rows::existing::<ApiToken>(work, id)?.creator,
        Identity::Admin | Identity::Person(_) => None,
    };
    Ok(creator.unwrap_or_else(|| origin.identity.clone()))
}

/// Returns the caller as a party to an approval in an organization; `None` if the command has no origin.
pub(super) fn caller(work: &ApplyContext<'_>, org: Option<&OrgId>) -> Decided<Option<Party>> {
    let Some(origin) = work.origin else { return Ok(None) };
    let Some(org) = org else { return Ok(None) };
    // Enabling the rule accepts the access that exists at that time.
    let enabled_at = query::two_person_rule_index(&work.rows, org)?.unwrap_or(u64::MAX);
    let mut sponsors = sponsors_of(work, origin)?;
    sponsors.retain(|sponsor| sponsor.index > enabled_at);
    let identity = origin.identity.clone();
    let aliases = origin.aliases.clone();
    Ok(Some(Party { identity, aliases, sponsors, index: work.entry.index }))
}

/// Rejects an approver who may be the requester, or under the same control.
pub(super) fn check_independent(
    work: &ApplyContext<'_>,
    requester: &Party,
    approver: &Party,
) -> Decided<()> {
    if requester.identity == approver.identity
        || requester.aliases.iter().any(|alias| approver.aliases.contains(alias))
    {
        return reject(Message::SelfApproval);
    }
    let sponsors = |one: &Party, other: &Party| {
        one.sponsors.iter().any(|sponsor| sponsor.identity == other.identity)
    };
    // The admin token is exempt, so that it can always restore an organization's ability to approve.
    let granted_both = |sponsor: &Sponsor| {
        sponsor.granted_role
            && sponsor.identity != Identity::Admin
            && approver
                .sponsors
                .iter()
                .any(|its| its.granted_role && its.identity == sponsor.identity)
    };
    if sponsors(requester, approver)
        || sponsors(approver, requester)
        || requester.sponsors.iter().any(granted_both)
    {
        return reject(Message::DependentApprover);
    }
    // A new issuer or subject claim gives the requester a new identity, which the checks above can't recognize.
    for person in [requester, approver].into_iter().filter_map(|party| party.identity.person()) {
        let provider = query::scoped::<Provider>(&work.rows, &person.provider)?;
        if provider.is_none_or(|provider| provider.stamp.revision > requester.index) {
            return reject(Message::ApprovalOutdated);
        }
    }
    Ok(())
}

/// Makes the caller, and the caller's own sponsors, sponsors of the platform record that a guarded command wrote.
pub(super) fn record_sponsors(work: &mut ApplyContext<'_>, outcome: &Outcome) -> Decided<()> {
    let Some(origin) = work.origin.filter(|origin| origin.guard.is_some()) else {
        return Ok(());
    };
    let (space, id) = match outcome {
        Outcome::Provider(provider) => (Space::Provider, provider.name.clone()),
        Outcome::RoleBinding(binding) => (Space::RoleBinding, binding.id()),
        Outcome::ApiToken(token) => (Space::ApiToken, token.id.clone()),
        _ => return Ok(()),
    };
    if id.org.is_some() {
        return Ok(());
    }
    let mut sponsors = stored(work, space, &id)?;
    sponsors.extend(sponsors_of(work, origin)?);
    sponsors.push(Sponsor {
        identity: accountable(work, origin)?,
        index: work.entry.index,
        granted_role: space == Space::RoleBinding,
    });
    sponsors.sort_by_key(|sponsor| std::cmp::Reverse(sponsor.index));
    let mut newest: Vec<Sponsor> = Vec::new();
    for mut sponsor in sponsors {
        // Otherwise, a change to a provider would make all of its users dependent on each other.
        sponsor.granted_role &= space != Space::Provider;
        let is_same = |kept: &Sponsor| {
            kept.identity == sponsor.identity && kept.granted_role == sponsor.granted_role
        };
        if newest.len() < SPONSORS_MAX && !newest.iter().any(is_same) {
            newest.push(sponsor);
        }
    }
    Ok(work.rows.put_record(Space::Sponsors, keys::sponsors(space, &id), &newest)?)
}

/// Returns the sponsors of the records that give the caller access.
fn sponsors_of(work: &ApplyContext<'_>, origin: &Origin) -> Decided<Vec<Sponsor>> {
    let mut sponsors = match &origin.identity {
        Identity::Admin => Vec::new(),
        Identity::Person(person) => stored(work, Space::Provider, &person.provider)?,
        Identity::Token(id) => stored(work, Space::ApiToken, id)?,
    };
    for binding in &origin.bindings {
        sponsors.extend(stored(work, Space::RoleBinding, binding)?);
    }
    Ok(sponsors)
}

fn stored(work: &ApplyContext<'_>, space: Space, id: &ScopedId) -> Decided<Vec<Sponsor>> {
    Ok(work.rows.record(Space::Sponsors, &keys::sponsors(space, id))?.unwrap_or_default())
}
