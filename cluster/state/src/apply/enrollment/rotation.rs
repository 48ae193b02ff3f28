//! Rotating a formation's secret and authority (ADR 0065). Each step is one command, so a failover can't interrupt it.

use super::{FormationScope, deadlines, issue::stored, tokens};
use crate::apply::work::{ApplyContext, Decided, reject, truncated};
use crate::apply::{device_keys, formation};
use crate::command::{ChangeTrust, Reissue, RotationStart, TrustChange};
use crate::outcome::Outcome;
use crate::record::{Certificate, EnrollmentPolicy, EnrollmentToken, Formation, Rotation};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{DEVICE_KEYS_FROM, LINEAGE_FROM};
use crate::{keys, query};

pub(in crate::apply) fn change_trust(
    work: &mut ApplyContext<'_>,
    principal: &str,
    ChangeTrust { org_id, app_id, change }: ChangeTrust,
) -> Decided {
    let scope = FormationScope { org: &org_id, app: &app_id };
    let formation = work.parent_formation(&org_id, &app_id)?;
    let before = query::rotation(&work.rows, &org_id, &app_id)?;
    let rotation = match change {
        TrustChange::StartRotation(new) => start(work, scope, &formation, before, *new, principal)?,
        TrustChange::FinishRotation(_) if !before.is_in_progress() => {
            return reject(Message::RotationNotInProgress);
        }
        TrustChange::FinishRotation(generation) if generation != before.generation => {
            return reject(Message::RotationOutdated);
        }
        TrustChange::FinishRotation(_) => finished(before, work.entry.now),
        TrustChange::Confirm(subjects) => {
            for subject in &subjects {
                work.rows
                    .delete(Space::Peer, keys::recovery::unconfirmed(&org_id, &app_id, subject))?;
            }
            work.effects.configuration = true;
            return Ok(Outcome::Done);
        }
        TrustChange::SetRenewalGrace(ms) => {
            work.rows.put_record(Space::Peer, keys::renewal_grace(&org_id, &app_id), &ms)?;
            return Ok(Outcome::Done);
        }
    };
    work.rows.put_record(Space::Peer, keys::rotation(&org_id, &app_id), &rotation)?;
    // The new revision makes the leader reopen the formation.
    let revision = work.entry.index;
    let changed = work.last_change()?;
    formation::write(work, Formation { revision, changed, ..formation })
}

pub(super) fn finished(rotation: Rotation, now: u64) -> Rotation {
    Rotation { finished_at: Some(now), trusted_from: rotation.authority_index, ..rotation }
}

fn start(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    formation: &Formation,
    before: Rotation,
    new: RotationStart,
    principal: &str,
) -> Decided<Rotation> {
    let FormationScope { org, app } = scope;
    let RotationStart {
        genesis, previous_genesis, previous_authority, is_emergency, reissued, ..
    } = new;
    if before.is_in_progress() && !is_emergency {
        return reject(Message::RotationInProgress);
    }
    let generation = genesis.record_version;
    if query::genesis(&work.rows, org, app)?.is_none_or(|old| old.record_version + 1 != generation)
    {
        return reject(Message::RotationOutdated);
    }
    let index = work.entry.index;
    let now = work.entry.now;
    let order = now.saturating_mul(1000).max(before.order().saturating_add(1));
    let mut rotation = Rotation {
        order: work.has_version(LINEAGE_FROM)?.then_some(order),
        generation,
        started_at: now,
        started_by: truncated(principal).to_owned(),
        finished_at: None,
        previous_authority,
        index,
        ..before
    };
    work.rows.put_record(Space::Genesis, keys::formation(org, app), &genesis)?;
    if let Some(previous) = previous_genesis {
        if formation.enrollment_policy == EnrollmentPolicy::Open
            && formation.enrollment_settings().shares_secret
        {
            return reject(Message::OpenFormationSharesSecret);
        }
        work.rows.put_record(Space::Genesis, keys::previous_genesis(org, app), &previous)?;
        rotation.secret_generation = generation;
        revoke_tokens(work, scope)?;
    }
    if previous_authority.is_some() {
        rotation.authority_index = index;
    }
    deadlines::settle(work, scope)?;
    for one in reissued {
        reissue(work, scope, one, principal)?;
    }
    Ok(if is_emergency { finished(rotation, now) } else { rotation })
}

/// Replaces a certificate, unless it has been revoked or has expired since the proposer read it.
fn reissue(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    Reissue { serial, certificate: signed }: Reissue,
    principal: &str,
) -> Decided<()> {
    let FormationScope { org, app } = scope;
    let current = query::certificate(&work.rows, org, app, &signed.node_id)?;
    let Some(current) = current.filter(|current| current.is_valid_at(work.entry.now)) else {
        return Ok(());
    };
    if current.serial != serial || current.expires_at != signed.expires_at {
        return reject(Message::RotationOutdated);
    }
    let holder = query::node_of_key(&work.rows, org, app, &signed.subject)?;
    if let Some(node) = holder.filter(|holder| *holder != signed.node_id) {
        return reject(Message::KeyTaken { key: signed.subject, node });
    }
    if query::revocation(&work.rows, org, app, &signed.subject)?.is_some() {
        return reject(Message::KeyRevoked { key: signed.subject });
    }
    retire(work, scope, &current)?;
    if work.has_version(DEVICE_KEYS_FROM)? {
        device_keys::record_reissue(work, org, app, current.subject, signed.subject)?;
    }
    let generation = current.generation.saturating_add(1);
    let successor = stored(work, scope, signed, generation, current.grounds, principal);
    Ok(scope.write(work, &successor)?)
}

/// Removes a certificate that is being reissued.
pub(super) fn retire(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    old: &Certificate,
) -> Decided<()> {
    scope.remove(work, old)?;
    // The old key keeps its node ID. That admits it until the rotation is finished, and keeps it from ever enrolling:
    // anyone with the old secret can derive it.
    let name = old.node_id.as_str().as_bytes().to_vec();
    Ok(work.rows.put(
        Space::CertificateSubject,
        keys::subject(scope.org, scope.app, &old.subject),
        name,
    )?)
}

pub(super) fn revoke_tokens(work: &mut ApplyContext<'_>, scope: FormationScope<'_>) -> Decided<()> {
    for token in query::tokens(&work.rows, scope.org, scope.app, None, usize::MAX)? {
        if token.is_usable_at(work.entry.now) {
            tokens::write(work, EnrollmentToken { revoked: true, ..token })?;
        }
    }
    Ok(())
}
