//! Reading and writing records that are stored under a [`ScopedId`].

use minicbor::Encode;

use crate::apply::work::{ApplyContext, Decided, found, refuse};
use crate::command::Actor;
use crate::ids::ScopedId;
use crate::keys;
use crate::outcome::{Outcome, RefusalKind, code};
use crate::query::{self, Scoped};
use crate::record::{Grant, Stamp};
use crate::space::Reader;

pub(super) fn existing<T: Scoped>(work: &ApplyContext<'_>, id: &ScopedId) -> Decided<T> {
    found(query::scoped(&work.rows, id)?, || format!("{} '{id}'", T::NOUN))
}

/// Rejects a new record if its ID is taken or its owner already has `most` such records.
pub(super) fn check_new<T: Scoped>(
    work: &ApplyContext<'_>,
    id: &ScopedId,
    most: usize,
) -> Decided<()> {
    if work.rows.has(T::SPACE, &keys::scoped(id))? {
        let detail = format!("the {} '{id}' exists already", T::NOUN);
        return refuse(RefusalKind::Conflict, code::ALREADY_EXISTS, detail);
    }
    let (start, end) = keys::scoped_range(id.org.as_ref(), "");
    let mut count = 0;
    work.rows.scan(T::SPACE, &start, &end, false, &mut |_, _| {
        count += 1;
        true
    })?;
    if count >= most {
        let detail = format!("there may be {most} {}s; delete one first", T::NOUN);
        return refuse(RefusalKind::TooMany, code::QUOTA_EXCEEDED, detail);
    }
    Ok(())
}

/// Rejects a grant that fails [`Grant::check`], or whose formation doesn't exist.
pub(super) fn check_grant(
    work: &ApplyContext<'_>,
    grant: &Grant,
    provider: Option<&ScopedId>,
    name: &str,
) -> Decided<()> {
    grant
        .check(provider, name)
        .or_else(|why| refuse(RefusalKind::Invalid, code::INVALID_GRANT, why))?;
    if let (Some(org), Some(app)) = (&grant.org_id, &grant.app_id) {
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

pub(super) fn delete<T: Scoped>(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    existing::<T>(work, id)?;
    work.rows.delete(T::SPACE, keys::scoped(id))?;
    Ok(Outcome::Done)
}

pub(super) fn stamp(work: &ApplyContext<'_>, actor: &Actor) -> Stamp {
    Stamp {
        revision: work.entry.index,
        changed_by: actor.principal.clone(),
        changed_at: work.entry.now,
    }
}
