//! Sets the cluster's clock back, together with the times that would otherwise block or prolong access for as long as the
//! clock was ahead.
//!
//! An expired credential is revived only if it was issued before the jump. A later one has lived its whole life by one
//! clock, so it has really expired.
//!
//! A revocation or a use is a row or a flag and never a time, so none is undone. Records of what happened, such as audit
//! entries and events, keep the times that they were given.

use minicbor::{Decode, Encode};

use super::work::{ApplyContext, Decided};
use super::{access, enrollment};
use crate::keys::OwnedRow;
use crate::query::maintenance::clock_gaps;
use crate::record::{
    Account, ApiToken, Approval, Certificate, ClusterClock, ClusterKey, Directory, DirectoryTrust,
    EnrollmentToken, EnrollmentWindow, Provider, Session, Stamp,
};
use crate::space::Space;
use crate::version_gates::CLOCK_GAPS_FROM;
use crate::{codec, keys, query};

/// Sets the clock back to the leader's. `right_until` is the last time that is known to be right, or 0.
pub(super) fn set_back(work: &mut ApplyContext<'_>, right_until: u64) -> Decided<()> {
    // What had expired before the jump stays expired, even if the leader's clock is now too far behind.
    let to = work.entry.stamp.max(right_until);
    if work.has_version(CLOCK_GAPS_FROM)? {
        keep_expired(work, right_until, to)?;
        let mut gaps = clock_gaps(&work.rows)?;
        gaps.truncate(to);
        work.rows.put_record(Space::Cluster, OwnedRow::ClockGaps.key(None), &gaps)?;
    }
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

/// Makes the credentials that were issued after `right_until`, and have expired, be expired at `to` as well.
fn keep_expired(work: &mut ApplyContext<'_>, right_until: u64, to: u64) -> Decided<()> {
    let now = work.entry.now;
    let stays_expired = |issued_at: u64, until: u64| issued_at > right_until && until <= now;
    let cap = |issued_at: u64, until: &mut u64| {
        if stays_expired(issued_at, *until) {
            *until = to.min(*until);
        }
    };
    rewrite(work, Space::ApiToken, |token: &mut ApiToken| {
        for secret in token.previous.iter_mut().chain([&mut token.secret]) {
            cap(token.stamp.changed_at, &mut secret.until);
        }
        true
    })?;
    rewrite(work, Space::Directory, |directory: &mut Directory| {
        cap(directory.stamp.changed_at, &mut directory.secret.until);
        true
    })?;
    rewrite(work, Space::EnrollmentToken, |token: &mut EnrollmentToken| {
        if let Some(until) = &mut token.expires_at {
            cap(token.created_at, until);
        }
        true
    })?;
    access::delete_sessions(work, |session, until| stays_expired(session.last_used_at, until))?;
    rewrite(work, Space::Approval, |approval: &mut Approval| {
        !stays_expired(approval.requested_at, approval.expires_at())
    })?;
    for (_, certificate) in all::<Certificate>(work, Space::Certificate)? {
        let would_revive = certificate.is_valid_at(to) && certificate.is_expired_at(now);
        // An adopted certificate can lack a time of issue.
        if would_revive && stays_expired(certificate.issued_at.max(1), certificate.expires_at) {
            enrollment::expire_at(work, certificate, to)?;
        }
    }
    Ok(())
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
