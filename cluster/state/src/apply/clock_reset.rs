//! Sets the cluster's clock back, together with the times that would otherwise block or prolong access for as long as the
//! clock was ahead.
//!
//! A revocation or a use is a row or a flag and never a time, so none is undone. Records of what happened, such as audit
//! entries and events, keep the times that they were given.

use minicbor::{Decode, Encode};

use super::work::{ApplyContext, Decided};
use super::{access, enrollment};
use crate::record::{
    Account, ApiToken, Approval, ClusterClock, ClusterKey, Directory, DirectoryTrust,
    EnrollmentWindow, Provider, Session, Stamp,
};
use crate::space::Space;
use crate::{codec, keys, query};

pub(super) fn set_back(work: &mut ApplyContext<'_>, to: u64) -> Decided<()> {
    let forgotten_before = query::clock(&work.rows)?.forgotten_before.min(to);
    work.rows.put_record(
        Space::Cluster,
        keys::cluster(ClusterKey::Clock),
        &ClusterClock { now: to, forgotten_before },
    )?;
    work.entry.now = to;
    let cap = |time: &mut u64| *time = to.min(*time);
    rewrite(work, Space::ApiToken, |token: &mut ApiToken| {
        let ahead_ms = take_lead(&mut token.stamp, to);
        for secret in token.previous.iter_mut().chain([&mut token.secret]) {
            secret.until = secret.until.saturating_sub(ahead_ms);
        }
        token.last_used_at.iter_mut().for_each(cap);
        true
    })?;
    rewrite(work, Space::Directory, |directory: &mut Directory| {
        directory.secret.until =
            directory.secret.until.saturating_sub(take_lead(&mut directory.stamp, to));
        true
    })?;
    rewrite(work, Space::Session, |session: &mut Session| session.last_used_at <= to)?;
    rewrite(work, Space::Approval, |approval: &mut Approval| approval.requested_at <= to)?;
    // A suspension wins a tie, so it stays in force.
    rewrite(work, Space::Account, |account: &mut Account| {
        [&mut account.confirmed_at, &mut account.suspended_at, &mut account.offboarded_at]
            .into_iter()
            .for_each(cap);
        true
    })?;
    for (_, provider) in all::<Provider>(work, Space::Provider)? {
        if let Some(trust) = query::directory_trust(&work.rows, &provider.name)? {
            let contacted_at = trust.contacted_at.min(to);
            let disabled_at = trust.disabled_at.min(to);
            let trust = DirectoryTrust { contacted_at, disabled_at, ..trust };
            work.rows.put_record(
                Space::DirectoryIndex,
                keys::directory_trust(&provider.name),
                &trust,
            )?;
        }
    }
    rewrite(work, Space::EnrollmentWindow, |window: &mut EnrollmentWindow| {
        window.minutes.retain(|past| past.minute <= to / 60_000);
        true
    })?;
    access::rewind_purging(work)?;
    Ok(enrollment::rewind_deadlines(work)?)
}

/// Dates a change back to `to` if it is later, and returns by how much. The validity that it gave is shortened as well.
fn take_lead(stamp: &mut Stamp, to: u64) -> u64 {
    let ahead_ms = stamp.changed_at.saturating_sub(to);
    stamp.changed_at -= ahead_ms;
    ahead_ms
}

/// Passes each record of a key space to `change`, and keeps those for which it returns `true`.
fn rewrite<T>(
    work: &mut ApplyContext<'_>,
    space: Space,
    change: impl Fn(&mut T) -> bool,
) -> Decided<()>
where
    T: Encode<()> + for<'b> Decode<'b, ()>,
{
    for (key, mut record) in all(work, space)? {
        let before = codec::encode(&record);
        match change(&mut record).then(|| codec::encode(&record)) {
            None => work.rows.delete(space, key)?,
            Some(after) if after != before => work.rows.put(space, key, after)?,
            Some(_) => {}
        }
    }
    Ok(())
}

fn all<T: for<'b> Decode<'b, ()>>(
    work: &ApplyContext<'_>,
    space: Space,
) -> Decided<Vec<(Vec<u8>, T)>> {
    let mut records = Vec::new();
    query::scan_records(&work.rows, space, &keys::full_range(), false, &mut |key, record| {
        records.push((key.to_vec(), record));
        true
    })?;
    Ok(records)
}
