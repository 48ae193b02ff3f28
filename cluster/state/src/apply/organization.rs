//! Applies the commands that create, change and delete organizations.

use super::slots;
use super::version;
use super::work::{ApplyContext, Decided, check_revision, echo, found, reject};
use super::{cascade, deletion_steps};
use crate::command::{
    CreateOrganization, DeleteOrganization, QuotaChanges, SetHistoryRetention, UpdateOrganization,
};
use crate::ids::{DISPLAY_NAME_BYTES_MAX, OrgId, check_name};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::query::restore::restore_state;
use crate::record::{
    HISTORY_AGE_MS_MIN, HISTORY_BYTES_MIN, HistoryRetention, Organization, OrganizationQuotas,
    OrganizationRow,
};
use crate::rejection::Message;
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::{NAMES_FROM, RECOVERY_LOG_FROM, RETENTION_FROM};

/// Creates an organization. A re-created organization continues its predecessor's sequences and audit chain.
pub(super) fn create(work: &mut ApplyContext<'_>, command: CreateOrganization) -> Decided {
    let CreateOrganization { org_id, display_name, quotas } = command;
    if let Err(error) = check_name(org_id.as_str()) {
        return reject(Message::InvalidOrgId { error });
    }
    check_display_name(&display_name)?;
    if query::has_organization(&work.rows, &org_id)? {
        return reject(Message::OrganizationExists { org: org_id });
    }
    deletion_steps::check_is_free(work, &org_id, None)?;
    if version::current(&work.rows)? >= NAMES_FROM {
        if let Some(other) = find_case_variant(work, &org_id)? {
            return reject(Message::OrganizationDiffersInCase { other });
        }
        let name = keys::organization_name(&org_id);
        let id = org_id.as_str().as_bytes().to_vec();
        work.rows.put(Space::OrganizationName, name, id)?;
    }
    // The record of a predecessor that was handed over to another cluster.
    work.rows.delete(Space::Cluster, keys::OwnedRow::Relocation.key(Some(&org_id)))?;
    // A predecessor's retention would remove the new organization's entries too.
    work.rows.delete(Space::Cluster, keys::OwnedRow::AuditRetention.key(Some(&org_id)))?;
    let mut counters = query::counters(&work.rows, &org_id)?;
    if work.has_version(RECOVERY_LOG_FROM)? {
        // The cluster that this one was restored from may have had the organization.
        let floor = restore_state(&work.rows)?.floor;
        if counters.journal_last < floor {
            counters.journal_last = floor;
            counters.journal_trimmed = floor;
        }
    }
    let key = keys::organization(&org_id);
    work.rows.put_record(Space::OrganizationCounters, key, &counters)?;
    let organization = Organization {
        org_id,
        display_name,
        quotas,
        created_at: work.entry.now,
        revision: work.entry.index,
        changed: work.last_change()?,
        history_retention: None,
    };
    // If the organization existed before, writing this command's audit entry moves the old chain's head
    // into the row.
    write(work, OrganizationRow { organization, audit_head: None })
}

/// Updates an organization. Lowering a quota below current usage deletes nothing, but blocks additions.
pub(super) fn update(work: &mut ApplyContext<'_>, command: UpdateOrganization) -> Decided {
    let mut row = existing(work, &command.org_id)?;
    let organization = &mut row.organization;
    check_revision(command.expected_revision, organization.revision)?;
    if let Some(display_name) = command.display_name {
        check_display_name(&display_name)?;
        organization.display_name = display_name;
    }
    change_quotas(&mut organization.quotas, &command.quotas);
    organization.revision = work.entry.index;
    organization.changed = work.last_change()?;
    write(work, row)
}

/// Replaces an organization's retention setting. The leader trims afterward.
pub(super) fn set_retention(work: &mut ApplyContext<'_>, command: &SetHistoryRetention) -> Decided {
    let mut row = existing(work, &command.org_id)?;
    let organization = &mut row.organization;
    check_revision(command.expected_revision, organization.revision)?;
    let retention = command.retention.unwrap_or_default();
    if let Some(age_ms) = retention.age_ms.filter(|age_ms| *age_ms < HISTORY_AGE_MS_MIN) {
        return reject(Message::HistoryAgeTooShort { age_ms });
    }
    if let Some(bytes) = retention.bytes.filter(|bytes| *bytes < HISTORY_BYTES_MIN) {
        return reject(Message::HistoryBytesTooFew { bytes });
    }
    let key = keys::OwnedRow::VersionLimit.key(Some(&command.org_id));
    let before = organization.history_retention;
    match (retention.bytes, before.and_then(|before| before.bytes)) {
        (None, _) => work.rows.delete(Space::Cluster, key)?,
        // A limit from before the upgrade didn't cover kept versions, so only a stricter one may delete them.
        (Some(new), old)
            if old.is_none_or(|old| new < old) && work.has_version(RETENTION_FROM)? =>
        {
            work.rows.put(Space::Cluster, key, Vec::new())?;
        }
        _ => {}
    }
    organization.history_retention = Some(retention).filter(|r| *r != HistoryRetention::default());
    organization.revision = work.entry.index;
    organization.changed = work.last_change()?;
    write(work, row)
}

/// Deletes an organization and its contents.
///
/// The organization's counters row is kept with its usage reset, because an organization re-created with
/// the same ID must not reuse sequences that consumers have seen. Its audit chain is kept too, with its retention.
pub(super) fn delete(work: &mut ApplyContext<'_>, command: &DeleteOrganization) -> Decided {
    let org = &command.org_id;
    let OrganizationRow { organization, audit_head } = existing(work, org)?;
    check_revision(command.expected_revision, organization.revision)?;
    for formation in query::formations(&work.rows, org, None, usize::MAX)? {
        work.rows.delete(Space::MeshId, keys::mesh_id(&formation.mesh_id))?;
        slots::free(&mut work.rows, &formation)?;
    }
    super::access::delete_grants(work, org, None)?;
    cascade::delete_organization(&mut work.rows, org)?;
    deletion_steps::begin(work, org, None)?;
    if !work.has_version(RETENTION_FROM)? {
        work.rows.delete(Space::Cluster, keys::OwnedRow::AuditRetention.key(Some(org)))?;
    }
    let name = keys::organization_name(org);
    if work.rows.get(Space::OrganizationName, &name)?.as_deref() == Some(org.as_str().as_bytes()) {
        work.rows.delete(Space::OrganizationName, name)?;
    }
    if let Some(head) = audit_head {
        work.rows.put_record(Space::AuditHead, keys::audit_head(Some(org)), &head)?;
    }
    let mut counters = query::counters(&work.rows, org)?;
    work.effects.formations = counters.formations > 0;
    work.effects.sinks = counters.sinks > 0;
    counters.formations = 0;
    counters.sinks = 0;
    counters.journal_bytes = 0;
    counters.journal_trimmed = counters.journal_last;
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org), &counters)?;
    work.effects.configuration = true;
    work.effects.cursors = true;
    work.effects.journal = true;
    Ok(Outcome::Done)
}

/// Finds another organization whose ID differs only in case. Organizations from before version 6 aren't in
/// the name index, so the common capitalizations are also checked.
fn find_case_variant(work: &ApplyContext<'_>, org: &OrgId) -> Result<Option<String>, ReadError> {
    if let Some(id) = work.rows.get(Space::OrganizationName, &keys::organization_name(org))? {
        return Ok(Some(String::from_utf8_lossy(&id).into_owned()));
    }
    let lowercase = org.as_str().to_ascii_lowercase();
    let mut letters = lowercase.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    let capital: String = first.into_iter().chain(letters).collect();
    for spelling in [lowercase, org.as_str().to_ascii_uppercase(), capital] {
        if query::has_organization(&work.rows, &OrgId::from_trusted(&*spelling))? {
            return Ok(Some(spelling));
        }
    }
    Ok(None)
}

fn existing(work: &ApplyContext<'_>, org: &OrgId) -> Decided<OrganizationRow> {
    let row = query::organization_row(&work.rows, org)?;
    found(row, || Message::OrganizationNotFound { org: echo(org.as_str()) })
}

fn write(work: &mut ApplyContext<'_>, row: OrganizationRow) -> Decided {
    let key = keys::organization(&row.organization.org_id);
    work.rows.put_record(Space::Organization, key, &row)?;
    work.effects.configuration = true;
    Ok(Outcome::Organization(row.organization))
}

fn check_display_name(name: &str) -> Decided<()> {
    if (1..=DISPLAY_NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    reject(Message::DisplayNameLength { bytes: name.len() })
}

fn change_quotas(quotas: &mut OrganizationQuotas, changes: &QuotaChanges) {
    fn set<T: Copy>(quota: &mut T, change: Option<T>) {
        if let Some(value) = change {
            *quota = value;
        }
    }
    set(&mut quotas.max_formations, changes.max_formations);
    set(&mut quotas.max_peers_per_formation, changes.max_peers_per_formation);
    set(&mut quotas.max_documents_per_formation, changes.max_documents_per_formation);
    set(&mut quotas.max_cdc_sinks, changes.max_cdc_sinks);
    set(&mut quotas.max_enrollments_per_hour, changes.max_enrollments_per_hour);
    set(&mut quotas.max_journal_bytes, changes.max_journal_bytes);
}
