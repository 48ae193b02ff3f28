//! Deletes the rows that [`crate::keys::kinds`] declares for an owner. Quotas bound these rows. `deletion_steps`
//! removes the documents and the journal, which can take gigabytes.

use super::overlay::Overlay;
use crate::ids::{AppId, OrgId, ScopedId, SinkId};
use crate::keys;
use crate::keys::kinds::{Owner, Removal};
use crate::space::ReadError;

pub(super) fn delete_organization(rows: &mut Overlay<'_>, org: &OrgId) -> Result<(), ReadError> {
    delete(rows, Owner::Organization, &[org.as_str()], Removal::Immediate)
}

pub(super) fn delete_formation(
    rows: &mut Overlay<'_>,
    org: &OrgId,
    app: &AppId,
) -> Result<(), ReadError> {
    delete(rows, Owner::Formation, &[org.as_str(), app.as_str()], Removal::Immediate)
}

pub(super) fn delete_provider(
    rows: &mut Overlay<'_>,
    provider: &ScopedId,
) -> Result<(), ReadError> {
    let org = keys::scope(provider.org.as_ref());
    delete(rows, Owner::Provider, &[org, &provider.id], Removal::Immediate)
}

/// Deletes all rows of a sink. It needs no steps, because the size of its dead letters is limited.
pub(super) fn delete_sink(
    rows: &mut Overlay<'_>,
    org: &OrgId,
    sink: &SinkId,
) -> Result<(), ReadError> {
    let ids = [org.as_str(), sink.as_str()];
    delete(rows, Owner::Sink, &ids, Removal::Immediate)?;
    delete(rows, Owner::Sink, &ids, Removal::InSteps)
}

fn delete(
    rows: &mut Overlay<'_>,
    owner: Owner,
    ids: &[&str],
    removal: Removal,
) -> Result<(), ReadError> {
    for (space, range) in owner.ranges(ids, removal) {
        rows.delete_range(space, &range, &|_| true)?;
    }
    Ok(())
}
