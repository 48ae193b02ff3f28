//! Links the keys of one device. Certificates and revocations stay with their keys. (ADR 0072)

use super::links;
use super::work::{ApplyContext, Decided, reject};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys::{self, device_keys as rows};
use crate::query;
use crate::query::device_keys::{current_key, device_keys, former_keys};
use crate::record::device_keys::{FORMER_KEYS_MAX, FormerKey, FormerKeys, KeyChange};
use crate::rejection::Message;
use crate::space::Space;

/// Rejects a key that has neither connected nor been certified.
pub(super) fn check_known(
    work: &ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Decided<()> {
    for key in device_keys(&work.rows, org, app, key)? {
        if query::peer(&work.rows, org, app, &key.to_string())?.is_some()
            || query::node_of_key(&work.rows, org, app, &key)?.is_some()
        {
            return Ok(());
        }
    }
    reject(Message::PeerNotFound { key: *key })
}

/// Carries out an operator's request that the device with the current key `new` succeeds the one that has `old`.
pub(super) fn replace(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    old: PublicKey,
    new: PublicKey,
    change: KeyChange,
) -> Decided<()> {
    if query::revocation(&work.rows, org, app, &old)?.is_none() {
        check_known(work, org, app, &old)?;
    }
    // A revoked device isn't listed, so it would hide the other one.
    if query::revocation(&work.rows, org, app, &new)?.is_some() {
        return reject(Message::KeyRevoked { key: new });
    }
    match current_key(&work.rows, org, app, &old)? {
        _ if old == new => reject(Message::DeviceReplacesItself),
        current if current == new => Ok(()),
        current => link(work, org, app, current, new, change),
    }
}

/// Links the key of a reissued certificate to that of its predecessor.
pub(super) fn record_reissue(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    old: PublicKey,
    new: PublicKey,
) -> Decided<()> {
    if current_key(&work.rows, org, app, &new)? != new {
        return Ok(());
    }
    match current_key(&work.rows, org, app, &old)? {
        current if current == new => Ok(()),
        current if current == old => link(work, org, app, old, new, KeyChange::Reissued),
        // The certificate is that of a device that has been replaced, and stays so.
        current => link(work, org, app, new, current, KeyChange::Replaced),
    }
}

/// Joins two devices, given by their current keys. The new one keeps the settings that it has of its own.
fn link(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    old: PublicKey,
    new: PublicKey,
    change: KeyChange,
) -> Decided<()> {
    let mut former = former_keys(&work.rows, org, app, &old)?.0;
    former.extend(former_keys(&work.rows, org, app, &new)?.0);
    former.push(FormerKey { key: old, successor: new, change, changed_at: work.entry.now });
    former.sort_by_key(|one| one.changed_at);
    for evicted in former.drain(..former.len().saturating_sub(FORMER_KEYS_MAX)) {
        work.rows.delete(Space::Peer, rows::current_key(org, app, &evicted.key))?;
        work.rows.delete(Space::Peer, keys::peer(org, app, &evicted.key.to_string()))?;
        links::forget(work, org, app, &evicted.key)?;
    }
    let mut links = query::link_settings(&work.rows, org, app)?;
    let budget_of = |key| links.devices.get(&key)?.hourly_budget_bytes;
    if let Some(budget) = budget_of(new).or_else(|| budget_of(old)) {
        for key in former.iter().map(|one| one.key).chain([new]) {
            links.devices.entry(key).or_default().hourly_budget_bytes = Some(budget);
        }
        work.rows.put_record(Space::Peer, keys::link_settings(org, app), &links)?;
    }
    work.rows.delete(Space::Peer, rows::former_keys(org, app, &old))?;
    write(work, org, app, new, FormerKeys(former))?;

    // The leader reports the old key as removed, which deletes its row, and the device's state under the new one.
    let before = query::device_presence(&work.rows, (org, app), &old)?;
    let mut presence = query::device_presence(&work.rows, (org, app), &new)?;
    presence.expectation = presence.expectation.within(before.expectation);
    presence.last_contact = presence.last_contact.max(before.last_contact);
    presence.is_retired |= before.is_retired && change == KeyChange::Reissued;
    Ok(work.rows.put_record(Space::Peer, keys::device_presence(org, app, &new), &presence)?)
}

/// Makes a former key of the device with the key `current` a device of its own again, along with its predecessors.
pub(super) fn unlink(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    key: PublicKey,
    current: PublicKey,
) -> Decided<()> {
    let all = former_keys(&work.rows, org, app, &current)?;
    if all.path(key).next().is_none_or(|former| former.change == KeyChange::Reissued) {
        return reject(Message::KeyNotLinkedByOperator { key });
    }
    let others = all.0.iter().filter(|former| former.key != key);
    let (split, kept) = others.partition(|former| all.path(former.key).any(|one| one.key == key));
    work.rows.delete(Space::Peer, rows::current_key(org, app, &key))?;
    write(work, org, app, key, FormerKeys(split))?;
    write(work, org, app, current, FormerKeys(kept))
}

/// Unlinks the keys of a device without a certificate whose current key is being evicted.
pub(super) fn forget(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    key: &PublicKey,
) -> Decided<()> {
    let former = former_keys(&work.rows, org, app, key)?.0;
    if former.is_empty() || query::node_of_key(&work.rows, org, app, key)?.is_some() {
        return Ok(());
    }
    for one in former {
        work.rows.delete(Space::Peer, rows::current_key(org, app, &one.key))?;
    }
    write(work, org, app, *key, FormerKeys::default())
}

fn write(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    current: PublicKey,
    former: FormerKeys,
) -> Decided<()> {
    for one in &former.0 {
        work.rows.put_record(Space::Peer, rows::current_key(org, app, &one.key), &current)?;
    }
    work.effects.formations = true;
    let row = rows::former_keys(org, app, &current);
    if former.0.is_empty() {
        Ok(work.rows.delete(Space::Peer, row)?)
    } else {
        Ok(work.rows.put_record(Space::Peer, row, &former)?)
    }
}
