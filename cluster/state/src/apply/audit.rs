//! Writing the audit log. An audited command never takes effect without its entry.

use super::chain::ChainHead;
use super::details::Draft;
use super::overlay::Overlay;
use super::version;
use super::work::{Entry, truncated};
use crate::audit::entry_hash;
use crate::audit_text::AuditTarget;
use crate::codec;
use crate::command::{Actor, Command, Origin};
use crate::description::{
    Audit, DEVICE_NAME_DETAIL, RESOURCE_NAME_DETAIL, Request, device_names, resource_name,
};
use crate::ids::{Hash32, OrgId};
use crate::keys;
use crate::query;
use crate::record::{AuditAction, AuditDetail, AuditEntry, AuditHead};
use crate::rejection::Verdict;
use crate::space::{ReadError, Space};
use crate::version_gates::{DESCRIPTIONS_FROM, DEVICE_NAMES_FROM};

/// The result of an audit entry whose action succeeded.
pub(super) const DONE: &str = "done";

/// The fields of an entry to append.
pub(super) struct NewEntry<'e> {
    /// The caller that the entry is attributed to.
    pub(super) actor: &'e Actor,
    /// What was done or attempted.
    pub(super) action: AuditAction,
    /// The resource that the action targeted.
    pub(super) target: &'e str,
    /// `done`, or the rejection code.
    pub(super) result: &'e str,
    /// Number of rejections aggregated in the entry; 1 for all other entries.
    pub(super) count: u32,
}

/// A request's action and target, captured before the request is applied.
pub(super) struct Subject {
    action: AuditAction,
    org: Option<OrgId>,
    existed: bool,
    target: String,
    details: Option<Draft>,
}

impl Subject {
    /// Captures a request's action and target; `None` if it has no entry.
    pub(super) fn of(
        overlay: &Overlay<'_>,
        command: &Command,
        request: &Request<'_>,
        origin: Option<&Origin>,
        reason: Option<String>,
    ) -> Result<Option<Subject>, ReadError> {
        let Audit::As(operation) = request.audit_in(overlay)? else { return Ok(None) };
        let action = operation.stored_under(request.target.org);
        let org = request.target.org.cloned();
        let existed = match &org {
            Some(org) => query::has_organization(overlay, org)?,
            None => false,
        };
        let details = Draft::of(overlay, command, operation, origin, reason)?;
        Ok(Some(Subject { action, org, existed, target: request.target.text(overlay)?, details }))
    }
}

/// Writes a request's entry to its organization's chain if the organization existed before or exists after
/// the request, and otherwise to the cluster's chain.
pub(super) fn record_request(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    subject: Option<Subject>,
    verdict: &Verdict,
) -> Result<(), ReadError> {
    let Some(Subject { action, org, existed, target, details }) = subject else {
        return Ok(());
    };
    let result = match verdict {
        Err(rejection) => rejection.code(),
        // Each rejection in the command already has its own entry.
        _ if action == AuditAction::Rejected => return Ok(()),
        _ => DONE,
    };
    let chain = match &org {
        Some(org) if existed || query::has_organization(overlay, org)? => Some(org),
        _ => None,
    };
    let new = NewEntry { actor, action, target: &target, result, count: 1 };
    match details {
        Some(draft) => draft.write(overlay, entry.index, verdict, |overlay, details| {
            append_detailed(overlay, entry, chain, new, details)
        }),
        None => append(overlay, entry, chain, new),
    }
}

/// Writes the entry of a successful leader-only command to the cluster's chain.
pub(super) fn record_done(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    action: AuditAction,
    target: &str,
) -> Result<(), ReadError> {
    append(overlay, entry, None, NewEntry { actor, action, target, result: DONE, count: 1 })
}

/// Appends an entry to a chain.
pub(super) fn append(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    chain: Option<&OrgId>,
    new: NewEntry<'_>,
) -> Result<(), ReadError> {
    append_detailed(overlay, entry, chain, new, Vec::new()).map(drop)
}

/// Appends an entry with details to a chain, or to the cluster's if a move has closed it. Returns the entry's number.
pub(super) fn append_detailed(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    chain: Option<&OrgId>,
    new: NewEntry<'_>,
    mut details: Vec<AuditDetail>,
) -> Result<u64, ReadError> {
    // A search by name must find the entry after the resource is renamed or deleted.
    if let Some((_, Some(name))) = resource_name(overlay, new.target)?
        && !AuditTarget::parse(new.target).has_note_starting_with(&name)
        && !details.iter().any(|detail| detail.value == name)
        && version::current(overlay)? >= DESCRIPTIONS_FROM
    {
        details.push(AuditDetail::new(RESOURCE_NAME_DETAIL, name));
    }
    let devices = device_names(overlay, new.target, &details)?;
    if !devices.is_empty() && version::current(overlay)? >= DEVICE_NAMES_FROM {
        details.extend(devices.iter().map(|name| AuditDetail::new(DEVICE_NAME_DETAIL, name)));
    }
    for text in
        details.iter_mut().flat_map(|detail| detail.before.iter_mut().chain([&mut detail.value]))
    {
        text.truncate(truncated(text).len());
    }
    let chain = match chain {
        Some(org) if query::is_chain_closed(overlay, org)? => None,
        chain => chain,
    };
    let end = ChainHead::of(overlay, chain)?;
    let mut written = AuditEntry {
        number: end.head.number + 1,
        time: entry.now,
        index: entry.index,
        actor: bounded(new.actor),
        action: new.action,
        target: truncated(new.target).to_owned(),
        result: truncated(new.result).to_owned(),
        count: new.count,
        previous: end.head.hash,
        hash: Hash32::default(),
        details: Some(details).filter(|details| !details.is_empty()),
    };
    written.hash = entry_hash(&written);
    let head = AuditHead { number: written.number, hash: written.hash };
    // Entry numbers only increase, so this key is unused.
    overlay.put_fresh(Space::Audit, keys::audit(chain, written.number), codec::encode(&written));
    end.move_to(overlay, &head)?;
    Ok(head.number)
}

/// Truncates the actor's fields, because audit entries are kept indefinitely by default.
fn bounded(actor: &Actor) -> Actor {
    Actor {
        principal: truncated(&actor.principal).to_owned(),
        source: truncated(&actor.source).to_owned(),
        request_id: truncated(&actor.request_id).to_owned(),
        method: actor.method.as_deref().map(|method| truncated(method).to_owned()),
    }
}
