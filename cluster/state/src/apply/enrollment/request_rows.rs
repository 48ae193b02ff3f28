//! Keeps an enrollment request's row, its expiry row and the counters consistent.

use super::FormationScope;
use crate::apply::work::ApplyContext;
use crate::keys;
use crate::query;
use crate::record::{Due, EnrollmentCounters, EnrollmentRequest, source_network};
use crate::space::{ReadError, Space};

/// Writes and counts a new request, with the row that schedules its removal.
pub(super) fn write(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    request: &EnrollmentRequest,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    count(work, scope, request, counters, |count| count.saturating_add(1))?;
    work.rows.put(Space::EnrollmentDue, due_key(scope, request), Vec::new())?;
    let key = keys::subject(scope.org, scope.app, &request.subject);
    work.rows.put_record(Space::EnrollmentRequest, key, request)
}

/// Removes a request and all rows that [`write()`] wrote.
pub(super) fn remove(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    request: &EnrollmentRequest,
    counters: &mut EnrollmentCounters,
) -> Result<(), ReadError> {
    count(work, scope, request, counters, |count| count.saturating_sub(1))?;
    work.rows.delete(Space::EnrollmentDue, due_key(scope, request))?;
    let key = keys::subject(scope.org, scope.app, &request.subject);
    work.rows.delete(Space::EnrollmentRequest, key)
}

/// Updates the counters that include a request: the denied count, or the total and per-source pending
/// counts.
fn count(
    work: &mut ApplyContext<'_>,
    scope: FormationScope<'_>,
    request: &EnrollmentRequest,
    counters: &mut EnrollmentCounters,
    change: fn(u32) -> u32,
) -> Result<(), ReadError> {
    if request.denied.is_some() {
        counters.denied = change(counters.denied);
        return Ok(());
    }
    counters.requests = change(counters.requests);
    let FormationScope { org, app } = scope;
    let of_source = change(query::requests_of_source(&work.rows, org, app, &request.source)?);
    let key = keys::enrollment_source(org, app, &source_network(&request.source));
    match of_source {
        0 => work.rows.delete(Space::EnrollmentSource, key),
        _ => work.rows.put_record(Space::EnrollmentSource, key, &of_source),
    }
}

/// Returns the key of the row that schedules a request's purge. Denied requests have a separate range, so
/// that the oldest can be found.
fn due_key(scope: FormationScope<'_>, request: &EnrollmentRequest) -> Vec<u8> {
    let due = if request.denied.is_some() { Due::ForgetDenied } else { Due::ForgetRequest };
    let about = request.subject.to_string();
    keys::enrollment_due(scope.org, scope.app, due, request.forgotten_at, &about)
}
