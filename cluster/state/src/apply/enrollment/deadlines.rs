//! Deadlines: expiring certificates, and purging old certificates and requests.
//!
//! `apply` has no timer. Instead, the next command that checks a formation's limits processes the
//! formation's deadlines up to the command's timestamp. Each certificate has one deadline row, keyed by
//! the time at which it next expires or is purged.

use super::{FormationScope, request_rows};
use crate::apply::work::ApplyContext;
use crate::ids::PublicKey;
use crate::record::{CERTIFICATE_RETENTION_MS, Certificate, Due, EnrollmentCounters};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::RECOVERY_FROM;
use crate::{keys, query};

/// Maximum number of certificates, and of requests, that one command purges. A command adds at most one, so
/// a backlog shrinks. Expiration has no such limit, because quotas must be exact; the quota itself bounds
/// the number of expirations.
const PURGED_PER_COMMAND_MAX: usize = 64;

/// Minimum interval between purges of old certificates and requests, in ms. Scanning on every command would
/// cost more than keeping the rows.
const PURGE_INTERVAL_MS: u64 = 60_000;

/// A row of [`Space::EnrollmentDue`].
struct Deadline {
    /// When it is due, in Unix ms.
    time: u64,
    /// The node ID of a certificate, or the public key of a request in hex.
    id: String,
}

/// Expires and removes a formation's due certificates and requests. Returns the counters; a caller
/// that changes the counters must write them again.
pub(super) fn settle(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
) -> Result<EnrollmentCounters, ReadError> {
    let mut counters = query::enrollment_counters(&work.rows, scope.org, scope.app)?;
    let now = work.entry.now;
    if counters.expired_until >= now {
        return Ok(counters);
    }
    let expired = due(work, scope, Due::Expiry, counters.expired_until, now, usize::MAX)?;
    for Deadline { time, id: node } in expired {
        let FormationScope { org, app } = scope;
        let key = keys::enrollment_due(org, app, Due::Expiry, time, &node);
        work.rows.delete(Space::EnrollmentDue, key)?;
        let forget = time.saturating_add(CERTIFICATE_RETENTION_MS);
        let key = keys::enrollment_due(org, app, Due::ForgetCertificate, forget, &node);
        work.rows.put(Space::EnrollmentDue, key, Vec::new())?;
        counters.certificates = counters.certificates.saturating_sub(1);
    }
    counters.expired_until = now;
    let is_on_hold = work.retention_time()? < now;
    let ripe = |done_until: u64| !is_on_hold && done_until.saturating_add(PURGE_INTERVAL_MS) <= now;
    if ripe(counters.certificates_forgotten_until) {
        purge_certificates(work, scope, &mut counters)?;
    }
    if ripe(counters.requests_forgotten_until) {
        purge_requests(work, scope, &mut counters)?;
    }
    scope.write_counters(work, &counters)?;
    Ok(counters)
}

/// Moves the expiry of a certificate that isn't revoked to an earlier time. Its signed form keeps the original one.
pub(in crate::apply) fn expire_at(
    work: &mut ApplyContext<'_>,
    mut certificate: Certificate,
    time: u64,
) -> Result<(), ReadError> {
    let org = certificate.org_id.clone();
    let app = certificate.app_id.clone();
    let mut counters = query::enrollment_counters(&work.rows, &org, &app)?;
    let deadline_key = |certificate: &Certificate| {
        let (time, due) = next(certificate, counters.expired_until)?;
        Some(keys::enrollment_due(&org, &app, due, time, certificate.node_id.as_str()))
    };
    if let Some(key) = deadline_key(&certificate) {
        work.rows.delete(Space::EnrollmentDue, key)?;
    }
    let was_counted = !certificate.is_expired_at(counters.expired_until);
    // 0 would mean that it never expires.
    certificate.expires_at = time.max(1);
    if let Some(key) = deadline_key(&certificate) {
        work.rows.put(Space::EnrollmentDue, key, Vec::new())?;
    }
    if was_counted && certificate.is_expired_at(counters.expired_until) {
        counters.certificates = counters.certificates.saturating_sub(1);
        FormationScope { org: &org, app: &app }.write_counters(work, &counters)?;
    }
    let key = keys::certificate(&org, &app, &certificate.node_id);
    work.rows.put_record(Space::Certificate, key, &certificate)
}

/// Schedules certificates again that were settled at a later time than the entry's, after the clock was set back.
pub(in crate::apply) fn rewind_deadlines(work: &mut ApplyContext<'_>) -> Result<(), ReadError> {
    let now = work.entry.now;
    let mut ahead = Vec::new();
    query::scan_records(
        &work.rows,
        Space::EnrollmentCounters,
        &keys::full_range(),
        false,
        &mut |key, counters: EnrollmentCounters| {
            ahead.extend(
                keys::formation_of(key)
                    .filter(|_| counters.expired_until > now)
                    .map(|ids| (ids, counters)),
            );
            true
        },
    )?;
    for ((org, app), mut counters) in ahead {
        let scope = FormationScope { org: &org, app: &app };
        let mut certificates = Vec::new();
        query::scan_records(
            &work.rows,
            Space::Certificate,
            &keys::formation_range(&org, &app),
            false,
            &mut |_, one: Certificate| {
                let has_expired_early =
                    one.is_valid_at(now) && one.is_expired_at(counters.expired_until);
                certificates.extend(has_expired_early.then_some(one));
                true
            },
        )?;
        for certificate in certificates {
            if let Some((time, due)) = next(&certificate, counters.expired_until) {
                work.rows.delete(
                    Space::EnrollmentDue,
                    keys::enrollment_due(&org, &app, due, time, certificate.node_id.as_str()),
                )?;
            }
            schedule(work, scope, &certificate);
            counters.certificates += 1;
        }
        counters.expired_until = now;
        counters.certificates_forgotten_until = counters.certificates_forgotten_until.min(now);
        counters.requests_forgotten_until = counters.requests_forgotten_until.min(now);
        scope.write_counters(work, &counters)?;
    }
    Ok(())
}

fn purge_certificates(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    let now = work.entry.now;
    let until = &mut counters.certificates_forgotten_until;
    let old = due(work, scope, Due::ForgetCertificate, *until, now, PURGED_PER_COMMAND_MAX)?;
    *until = done_until(&old, now);
    for Deadline { time, id: node } in old {
        let FormationScope { org, app } = scope;
        let row = keys::enrollment_due(org, app, Due::ForgetCertificate, time, &node);
        work.rows.delete(Space::EnrollmentDue, row)?;
        let node = crate::ids::MeshNodeId::from_trusted(node);
        if let Some(certificate) = query::certificate(&work.rows, org, app, &node)? {
            scope.remove(work, &certificate)?;
            if certificate.revoked_at.is_none() && work.has_version(RECOVERY_FROM)? {
                // A device that returns after this can still ask an operator to readmit it.
                let key = keys::purged_key(org, app, &certificate.subject);
                work.rows.put_record(Space::Peer, key, &node)?;
            }
        }
    }
    Ok(())
}

fn purge_requests(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    let now = work.entry.now;
    let from = counters.requests_forgotten_until;
    counters.requests_forgotten_until = now;
    for kind in [Due::ForgetRequest, Due::ForgetDenied] {
        let old = due(work, scope, kind, from, now, PURGED_PER_COMMAND_MAX)?;
        let until = &mut counters.requests_forgotten_until;
        *until = done_until(&old, now).min(*until);
        purge_listed(work, scope, old, counters)?;
    }
    Ok(())
}

/// Purges the denied request that would expire next.
pub(super) fn purge_oldest_denied(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    let from = counters.requests_forgotten_until;
    let oldest = due(work, scope, Due::ForgetDenied, from, u64::MAX, 1)?;
    purge_listed(work, scope, oldest, counters)
}

fn purge_listed(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    found: Vec<Deadline>,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    for deadline in found {
        let Some(subject) = PublicKey::from_hex(&deadline.id) else { continue };
        let request = query::enrollment_request(&work.rows, scope.org, scope.app, &subject)?;
        if let Some(request) = request {
            request_rows::remove(work, scope, &request, counters)?;
        }
    }
    Ok(())
}

/// Returns the time up to which all due rows were found. After a full page, more rows with the last
/// row's time may remain.
fn done_until(found: &[Deadline], now: u64) -> u64 {
    match found.last() {
        Some(last) if found.len() == PURGED_PER_COMMAND_MAX => last.time.saturating_sub(1),
        _ => now,
    }
}

/// Returns the deadlines of one kind after `from` and up to `until`, oldest first.
fn due(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    due: Due,
    from: u64,
    until: u64,
    limit: usize,
) -> Result<Vec<Deadline>, ReadError> {
    let (start, end) = keys::enrollment_due_range(scope.org, scope.app, due, from, until);
    let mut found = Vec::new();
    if start < end {
        work.rows.scan(Space::EnrollmentDue, &start, &end, false, &mut |key, _| {
            found.extend(keys::due_of(key).map(|(time, id)| Deadline { time, id }));
            found.len() < limit
        })?;
    }
    Ok(found)
}

/// Returns the time and kind of a certificate's next deadline; `None` if it stays valid indefinitely.
fn next(certificate: &Certificate, now: u64) -> Option<(u64, Due)> {
    let forgotten =
        |ended: u64| (ended.saturating_add(CERTIFICATE_RETENTION_MS), Due::ForgetCertificate);
    match (certificate.revoked_at, certificate.expires_at) {
        (Some(revoked), _) => Some(forgotten(revoked)),
        (None, 0) => None,
        (None, expires) if expires <= now => Some(forgotten(expires)),
        (None, expires) => Some((expires, Due::Expiry)),
    }
}

/// Writes the row for a certificate's next deadline. The node must not have such a row: either the node is
/// new, or [`unschedule`] was called.
pub(super) fn schedule(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    certificate: &Certificate,
) {
    if let Some((time, due)) = next(certificate, work.entry.now) {
        let node = certificate.node_id.as_str();
        let key = keys::enrollment_due(scope.org, scope.app, due, time, node);
        work.rows.put_fresh(Space::EnrollmentDue, key, Vec::new());
    }
}

/// Deletes a certificate's deadline row. Call only after [`settle`], which brings that row up to date.
pub(super) fn unschedule(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    certificate: &Certificate,
) -> Result<(), ReadError> {
    match next(certificate, work.entry.now) {
        Some((time, due)) => {
            let node = certificate.node_id.as_str();
            let key = keys::enrollment_due(scope.org, scope.app, due, time, node);
            work.rows.delete(Space::EnrollmentDue, key)
        }
        None => Ok(()),
    }
}
