//! Pending and denied enrollment requests.
//!
//! A key has one request, which is immutable until it is decided or purged. This ensures that an operator
//! approves exactly the request that was displayed, and that a device can't flood the audit log with
//! variations.

use super::request_rows::{remove, write};
use super::{
    FormationScope, active_formation, check_identity, check_node_id, check_reason, deadlines,
};
use crate::apply::work::{ApplyContext, Decided, reject};
use crate::command::{DenyEnrollment, ReopenEnrollment, RequestEnrollment};
use crate::ids::PublicKey;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{
    DENIED_PER_FORMATION_MAX, EnrollmentCounters, EnrollmentPolicy, EnrollmentRequest,
    REQUEST_RETENTION_MS, REQUESTS_PER_FORMATION_MAX, REQUESTS_PER_SOURCE_MAX, keyless_subject,
};
use crate::rejection::Message;
use crate::version_gates::RECOVERY_FROM;

/// Records a mesh node's request. Repeating a pending or denied request is a no-op.
pub(in crate::apply) fn request(
    work: &mut ApplyContext<'_>,
    source: &str,
    command: RequestEnrollment,
) -> Decided {
    let RequestEnrollment { org_id, app_id, subject, node_id, tier } = command;
    let scope = FormationScope { org: &org_id, app: &app_id };
    let formation = active_formation(work, scope)?;
    // A request without a key is made by an authorized caller, on behalf of a device.
    let is_keyless = subject == keyless_subject(&node_id);
    let is_returning = work.has_version(RECOVERY_FROM)?
        && query::returning_node(&work.rows, (&org_id, &app_id), &subject, work.entry.now)?
            .is_some_and(|former| former == node_id);
    if formation.enrollment_policy != EnrollmentPolicy::Strict && !is_keyless && !is_returning {
        let policy = formation.enrollment_policy;
        return reject(Message::PolicyForbidsRequests { policy });
    }
    check_node_id(&node_id)?;
    let mut counters = deadlines::settle(work, scope)?;
    let now = work.entry.now;
    let stored_certificate = check_identity(work, scope, &subject, &node_id)?;
    if let Some(own) =
        stored_certificate.filter(|own| own.subject == subject && own.is_valid_at(now))
    {
        // The request was approved since the device last polled.
        return Ok(Outcome::Certificate(Box::new(own)));
    }
    if let Some(before) = query::enrollment_request(&work.rows, &org_id, &app_id, &subject)? {
        // A denied key stays denied under every node ID.
        if before.denied.is_some() || before.node_id == node_id {
            return Ok(Outcome::EnrollmentRequest(Box::new(before)));
        }
        return reject(Message::KeyPending { key: subject, node: before.node_id });
    }
    check_pending_limits(work, scope, (!is_keyless).then_some(source), &counters)?;
    let request = EnrollmentRequest {
        subject,
        node_id,
        tier,
        source: source.to_owned(),
        requested_at: now,
        forgotten_at: now.saturating_add(REQUEST_RETENTION_MS),
        denied: None,
        revision: work.entry.index,
    };
    write(work, scope, &request, &mut counters)?;
    scope.write_counters(work, &counters)?;
    Ok(Outcome::EnrollmentRequest(Box::new(request)))
}

/// Enforces the limits on pending requests. The per-source limit stops one address from taking all slots.
fn check_pending_limits(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    source: Option<&str>,
    counters: &EnrollmentCounters,
) -> Decided<()> {
    let FormationScope { org, app } = scope;
    if let Some(source) = source
        && query::requests_of_source(&work.rows, org, app, source)? >= REQUESTS_PER_SOURCE_MAX
    {
        return reject(Message::SourceRequestLimit { org: org.clone(), app: app.clone() });
    }
    if counters.requests >= REQUESTS_PER_FORMATION_MAX {
        return reject(Message::FormationRequestLimit { org: org.clone(), app: app.clone() });
    }
    Ok(())
}

/// Denies a request. The denial is returned to the device until the request is purged.
pub(in crate::apply) fn deny(work: &mut ApplyContext<'_>, command: DenyEnrollment) -> Decided {
    let DenyEnrollment { org_id, app_id, subject, reason } = command;
    let scope = FormationScope { org: &org_id, app: &app_id };
    work.parent_formation(&org_id, &app_id)?;
    check_reason(&reason)?;
    let mut counters = deadlines::settle(work, scope)?;
    let before = existing(work, scope, &subject)?;
    remove(work, scope, &before, &mut counters)?;
    if counters.denied >= DENIED_PER_FORMATION_MAX {
        deadlines::purge_oldest_denied(work, scope, &mut counters)?;
    }
    let denied = EnrollmentRequest {
        denied: Some(reason),
        forgotten_at: work.entry.now.saturating_add(REQUEST_RETENTION_MS),
        revision: work.entry.index,
        ..before
    };
    write(work, scope, &denied, &mut counters)?;
    scope.write_counters(work, &counters)?;
    Ok(Outcome::EnrollmentRequest(Box::new(denied)))
}

/// Reverts a denial. A request that is already pending is unchanged.
pub(in crate::apply) fn reopen(work: &mut ApplyContext<'_>, command: &ReopenEnrollment) -> Decided {
    let scope = FormationScope { org: &command.org_id, app: &command.app_id };
    work.parent_formation(scope.org, scope.app)?;
    let mut counters = deadlines::settle(work, scope)?;
    let mut request = existing(work, scope, &command.subject)?;
    if request.denied.is_some() {
        let has_key = request.subject != keyless_subject(&request.node_id);
        check_pending_limits(work, scope, has_key.then_some(request.source.as_str()), &counters)?;
        remove(work, scope, &request, &mut counters)?;
        request.denied = None;
        request.forgotten_at = work.entry.now.saturating_add(REQUEST_RETENTION_MS);
        request.revision = work.entry.index;
        write(work, scope, &request, &mut counters)?;
    }
    scope.write_counters(work, &counters)?;
    Ok(Outcome::EnrollmentRequest(Box::new(request)))
}

fn existing(
    work: &ApplyContext<'_>,
    scope: FormationScope<'_>,
    subject: &PublicKey,
) -> Decided<EnrollmentRequest> {
    let Some(request) = query::enrollment_request(&work.rows, scope.org, scope.app, subject)?
    else {
        return reject(Message::RequestNotFound { key: *subject });
    };
    Ok(request)
}
