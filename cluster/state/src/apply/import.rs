//! Imports records of the single-node gateway. A record and its mark are written by one log entry, so an import can
//! be interrupted at any point, repeated, or run twice concurrently.

use super::audit::{self, DONE, NewEntry};
use super::sink;
use super::work::{ApplyContext, Decided, Entry, echo, found, reject, truncated};
use crate::command::{Actor, Command, ImportAudit, ImportResource, ImportedEntry};
use crate::ids::{OrgId, TokenId};
use crate::outcome::Outcome;
use crate::record::{
    AuditAction, AuditDetail, AuditEntry, EnrollmentToken, HaltCause, ImportKey, ImportMark,
    ImportSource, OrganizationQuotas, TokenUsage,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

/// Creates a resource with its original state, and marks it as imported.
pub(super) fn resource(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: ImportResource,
) -> Decided {
    let key = found(command.key(), || Message::InvalidImport)?;
    let ImportResource { source, create, created_at, digest, usage, mesh_id } = command;
    if key != ImportKey::Organization {
        check_organization(work, &source)?;
    }
    let mark_key = keys::import_mark(&source, &key);
    if let Some(mark) = query::import_mark(&work.rows, &source, &key)? {
        let Command::CreateToken(token) = &*create else {
            return reject(Message::AlreadyImported);
        };
        let Some((before, now)) = mark.usage.zip(usage) else {
            return reject(Message::AlreadyImported);
        };
        let (outcome, usage) = catch_up(work, &source.org_id, &token.token_id, before, now)?;
        let mark = ImportMark { usage: Some(usage), ..mark };
        work.rows.put_record(Space::Imported, mark_key, &mark)?;
        return Ok(outcome);
    }
    if let Command::CreateToken(token) = &*create {
        // The formation may have been replaced by another mesh, which the token must not admit devices to.
        let formation = work.parent_formation(&token.org_id, &token.app_id)?;
        if Some(formation.mesh_id) != mesh_id {
            let org = echo(token.org_id.as_str());
            let app = echo(token.app_id.as_str());
            return reject(Message::ParentFormationNotFound { org, app });
        }
    }
    let mark = ImportMark { imported_at: work.entry.now, digest, usage };
    work.rows.put_record(Space::Imported, mark_key, &mark)?;
    let created_at = created_at.unwrap_or(work.entry.now);
    match create_over_quota(work, actor, &source.org_id, *create)? {
        Outcome::Token(token) => {
            let TokenUsage { uses, revoked } = usage.unwrap_or_default();
            write_token(work, EnrollmentToken { uses, revoked, created_at, ..*token })
        }
        // The old gateway never delivered, so the destination may not expect events.
        Outcome::Sink(mut created) => {
            created.created_at = created_at;
            sink::halt(work, *created, HaltCause::Paused)
        }
        // Organizations and providers keep the time of the import, which tells them from deleted predecessors.
        outcome => Ok(outcome),
    }
}

/// Appends imported entries to their chain.
pub(super) fn audit_entries(work: &mut ApplyContext<'_>, command: ImportAudit) -> Decided {
    let ImportAudit { source, entries } = command;
    check_organization(work, &source)?;
    let org = &source.org_id;
    let now = work.entry.now;
    for ImportedEntry { audit_id, time, app_id, subject, approved, mut details } in entries {
        let key = ImportKey::AuditEntry(audit_id.clone());
        if query::import_mark(&work.rows, &source, &key)?.is_some() {
            continue;
        }
        let mark = ImportMark { imported_at: now, ..ImportMark::default() };
        work.rows.put_record(Space::Imported, keys::import_mark(&source, &key), &mark)?;
        // The prefix keeps a subject from posing as one of this gateway's principals.
        let principal = format!("imported:{}", truncated(&subject));
        let actor =
            Actor { principal, source: String::new(), request_id: String::new(), method: None };
        details.insert(0, AuditDetail::new(AuditEntry::IMPORTED_AT, now));
        details.extend([
            AuditDetail::new("subject", subject),
            AuditDetail::new("original_audit_id", audit_id),
        ]);
        let new = NewEntry {
            actor: &actor,
            action: AuditAction::ImportedEnrollment,
            target: &format!("formation/{org}/{app_id}"),
            result: if approved { DONE } else { "denied" },
            count: 1,
        };
        let entry = Entry { now: time, ..work.entry };
        let number = audit::append_detailed(&mut work.rows, &entry, Some(org), new, details)?;
        work.rows.put_record(Space::Imported, keys::organization(org), &number)?;
    }
    Ok(Outcome::Done)
}

/// Rejects a record whose organization was deleted or belongs to someone else.
fn check_organization(work: &ApplyContext<'_>, source: &ImportSource) -> Decided<()> {
    if query::is_imported_organization(&work.rows, source)? {
        return Ok(());
    }
    reject(Message::ImportedOrganizationNotFound { org: echo(source.org_id.as_str()) })
}

/// Applies a command regardless of the quotas for formations and sinks. The old gateway allowed lowering a quota below
/// the usage, as this one does, and that must not cost a mesh its keys.
fn create_over_quota(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    org: &OrgId,
    create: Command,
) -> Decided {
    let has_quota = matches!(create, Command::CreateFormation(_) | Command::CreateSink(_));
    let Some(row) = query::organization_row(&work.rows, org)?.filter(|_| has_quota) else {
        return super::decide(work, actor, create);
    };
    let mut lifted = row.clone();
    let quotas = &mut lifted.organization.quotas;
    *quotas = OrganizationQuotas { max_formations: u32::MAX, max_cdc_sinks: u32::MAX, ..*quotas };
    work.rows.put_record(Space::Organization, keys::organization(org), &lifted)?;
    let outcome = super::decide(work, actor, create)?;
    work.rows.put_record(Space::Organization, keys::organization(org), &row)?;
    Ok(outcome)
}

/// Adds what happened to a token in the old store between two imports. This can only restrict the token.
fn catch_up(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    id: &TokenId,
    before: TokenUsage,
    now: TokenUsage,
) -> Decided<(Outcome, TokenUsage)> {
    let token = query::token(&work.rows, org, id)?.filter(|_| now.is_ahead_of(before));
    let mut token = found(token, || Message::AlreadyImported)?;
    token.uses = token.uses.saturating_add(now.uses.saturating_sub(before.uses));
    token.revoked |= now.revoked;
    let seen =
        TokenUsage { uses: now.uses.max(before.uses), revoked: now.revoked || before.revoked };
    Ok((write_token(work, token)?, seen))
}

fn write_token(work: &mut ApplyContext<'_>, token: EnrollmentToken) -> Decided {
    let key = keys::token(&token.org_id, &token.token_id);
    work.rows.put_record(Space::EnrollmentToken, key, &token)?;
    Ok(Outcome::Token(Box::new(token)))
}
