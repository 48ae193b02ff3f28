//! Reading and writing records that are stored under a [`ScopedId`].

use minicbor::Encode;

use crate::apply::work::{ApplyContext, Decided, found, reject};
use crate::command::Actor;
use crate::ids::ScopedId;
use crate::keys;
use crate::outcome::Outcome;
use crate::query::{self, Scoped};
use crate::record::{
    AdmissionRule, ApiToken, Approval, Directory, Grant, Provider, RoleBinding, Session, Stamp,
};
use crate::rejection::{Message, RecordKind};
use crate::space::{Reader, Space};

/// A record type that rejections can refer to.
pub(super) trait HasKind: Scoped {
    /// Identifies the type in a [`Message`].
    const KIND: RecordKind;
}

impl HasKind for Provider {
    const KIND: RecordKind = RecordKind::Provider;
}

impl HasKind for RoleBinding {
    const KIND: RecordKind = RecordKind::RoleBinding;
}

impl HasKind for ApiToken {
    const KIND: RecordKind = RecordKind::ApiToken;
}

impl HasKind for Session {
    const KIND: RecordKind = RecordKind::Session;
}

impl HasKind for Approval {
    const KIND: RecordKind = RecordKind::Approval;
}

impl HasKind for Directory {
    const KIND: RecordKind = RecordKind::Directory;
}

impl HasKind for AdmissionRule {
    const KIND: RecordKind = RecordKind::AdmissionRule;
}

pub(super) fn existing<T: HasKind>(work: &ApplyContext<'_>, id: &ScopedId) -> Decided<T> {
    found(query::scoped(&work.rows, id)?, || Message::RecordNotFound {
        kind: T::KIND,
        id: id.clone(),
    })
}

/// Rejects a new record if its ID is taken or its owner already has `max` such records.
pub(super) fn check_new<T: HasKind>(
    work: &ApplyContext<'_>,
    id: &ScopedId,
    max: usize,
) -> Decided<()> {
    if work.rows.has(T::SPACE, &keys::scoped(id))? {
        return reject(Message::RecordExists { kind: T::KIND, id: id.clone() });
    }
    let (start, end) = keys::scoped_range(id.org.as_ref(), "");
    let mut count = 0;
    work.rows.scan(T::SPACE, &start, &end, false, &mut |_, _| {
        count += 1;
        true
    })?;
    if count >= max {
        return reject(Message::RecordLimit { kind: T::KIND, max });
    }
    Ok(())
}

/// Rejects a grant that fails [`Grant::validate`], or whose formation doesn't exist.
pub(super) fn check_grant(
    work: &ApplyContext<'_>,
    grant: &Grant,
    provider: Option<&ScopedId>,
    name: &str,
) -> Decided<()> {
    grant.validate(provider, name).or_else(|error| reject(Message::InvalidGrant { error }))?;
    if let Some(org) = &grant.org_id
        && let Some(app) = &grant.app_id
    {
        work.parent_formation(org, app)?;
    }
    Ok(())
}

pub(super) fn put<T: Scoped + Encode<()>>(
    work: &mut ApplyContext<'_>,
    id: &ScopedId,
    record: &T,
) -> Decided<()> {
    Ok(work.rows.put_record(T::SPACE, keys::scoped(id), record)?)
}

pub(super) fn delete<T: HasKind>(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    existing::<T>(work, id)?;
    work.rows.delete(T::SPACE, keys::scoped(id))?;
    if T::SPACE == Space::Session {
        work.rows.delete(Space::SessionSecret, keys::scoped(id))?;
    }
    delete_sponsors(work, T::SPACE, id)?;
    Ok(Outcome::Done)
}

pub(super) fn stamp(work: &ApplyContext<'_>, actor: &Actor) -> Stamp {
    Stamp {
        revision: work.entry.index,
        changed_by: actor.principal.clone(),
        changed_at: work.entry.now,
    }
}

/// Deletes the sponsors of a record that is being deleted.
fn delete_sponsors(work: &mut ApplyContext<'_>, space: Space, id: &ScopedId) -> Decided<()> {
    let key = keys::sponsors(space, id);
    if id.org.is_none() && work.rows.has(Space::Sponsors, &key)? {
        work.rows.delete(Space::Sponsors, key)?;
    }
    Ok(())
}
