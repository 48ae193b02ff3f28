//! Applies the recovery log's records about a formation's credentials. The state is known to lack each of them.

use super::{FormationScope, deadlines, relearn, rotation};
use crate::apply::work::{ApplyContext, Decided};
use crate::apply::{device_keys, formation};
use crate::ids::{AppId, MeshNodeId, OrgId};
use crate::record::{Certificate, Formation, Revocation, Rotation, SealedSecret};
use crate::space::Space;
use crate::version_gates::LINEAGE_FROM;
use crate::{keys, query};

pub(in crate::apply) fn rotation(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    new: &Rotation,
    genesis: &SealedSecret,
    previous: Option<&SealedSecret>,
) -> Decided<()> {
    let own = query::rotation(&work.rows, org, app)?;
    let mut is_started = own.index == new.index;
    let mut new = new.clone();
    if work.has_version(LINEAGE_FROM)? {
        is_started = own.generation == new.generation && own.started_at == new.started_at;
        new = if is_started { continued(own, &new) } else { rebased(new, work.entry.index) };
    }
    if !is_started {
        work.rows.put_record(Space::Genesis, keys::formation(org, app), genesis)?;
        if let Some(previous) = previous {
            work.rows.put_record(Space::Genesis, keys::previous_genesis(org, app), previous)?;
            rotation::revoke_tokens(work, FormationScope { org, app })?;
        }
    }
    work.rows.put_record(Space::Peer, keys::rotation(org, app), &new)?;
    let formation = work.parent_formation(org, app)?;
    formation::write(work, Formation { revision: work.entry.index, ..formation }).map(drop)
}

/// Adds the record's end to a rotation that the state has started.
fn continued(own: Rotation, record: &Rotation) -> Rotation {
    let own = Rotation { order: Some(record.order()), ..own };
    match record.finished_at {
        Some(at) if own.is_in_progress() => rotation::finished(own, at),
        _ => own,
    }
}

/// Lowers the record's log indexes to this entry's. Those of a lost history or of a later replacement can be higher, and
/// would then outdate or distrust the certificates that this cluster has yet to issue.
fn rebased(record: Rotation, index: u64) -> Rotation {
    Rotation {
        order: Some(record.order()),
        index: record.index.min(index),
        authority_index: record.authority_index.min(index),
        trusted_from: record.trusted_from.min(index),
        ..record
    }
}

/// If the certificate has been revoked, a later record says so.
pub(in crate::apply) fn reissue(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    new: Certificate,
) -> Decided<()> {
    let scope = FormationScope { org, app };
    let now = work.entry.now;
    let mut new = Certificate { revoked_at: None, ..new };
    if new.serial > work.entry.index && work.has_version(LINEAGE_FROM)? {
        // Like its rotation, it must precede what this cluster issues next.
        new.serial = query::rotation(&work.rows, org, app)?.index;
    }
    let mut counters = deadlines::settle(work, scope)?;
    let old = query::certificate(&work.rows, org, app, &new.node_id)?;
    if let Some(old) = &old {
        counters.certificates = counters.certificates.saturating_sub(old.is_valid_at(now).into());
        rotation::retire(work, scope, old)?;
        device_keys::record_reissue(work, org, app, old.subject, new.subject)?;
    }
    if old.is_none_or(|old| old.subject != new.subject) {
        relearn::mark_unconfirmed(work, scope, &new.subject)?;
    }
    counters.certificates += u32::from(new.is_valid_at(now));
    scope.write(work, &new)?;
    Ok(scope.write_counters(work, &counters)?)
}

pub(in crate::apply) fn revocation(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    new: Revocation,
) -> Decided<()> {
    let scope = FormationScope { org, app };
    let mut counters = deadlines::settle(work, scope)?;
    relearn::revoke(work, scope, new, &mut counters)?;
    Ok(scope.write_counters(work, &counters)?)
}

/// The cluster that revoked the node ID didn't know its key, but this one may.
pub(in crate::apply) fn revoked_node(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    node: &MeshNodeId,
) -> Decided<()> {
    let certificate = query::certificate(&work.rows, org, app, node)?;
    if let Some(Certificate { subject, serial, revoked_at: None, .. }) = certificate
        && query::revocation(&work.rows, org, app, &subject)?.is_none()
    {
        let new = Revocation {
            subject,
            node_id: node.clone(),
            serial,
            revoked_at: work.entry.now,
            revoked_by: "recovery log".to_owned(),
            reason: String::new(),
            ejected_with: None,
        };
        revocation(work, org, app, new)?;
    }
    work.effects.revocations = true;
    Ok(work.rows.put(
        Space::RevokedNode,
        keys::certificate(org, app, node),
        Revocation::UNKNOWN_KEY.0.to_vec(),
    )?)
}
