//! Typed reads of a view, shared by `apply`, the API and the leader's workers.
//!
//! Every listing takes a limit and the last key that the caller has seen, so the cost of a page depends
//! only on its size. Any function here fails if the store fails or a row can't be decoded. The caller must
//! then stop using the view.

mod access;
pub(crate) mod access_decisions;
mod audit;
mod audit_retention;
mod cluster;
mod content;
pub(crate) mod coverage;
mod dead_letter;
pub(crate) mod device_keys;
mod directory;
mod document;
mod enrollment;
mod evidence;
pub(crate) mod expiry;
mod formation;
pub(crate) mod formation_settings;
mod generated_keys;
mod history;
mod import;
mod ingress;
mod inventory;
mod job;
mod journal;
pub(crate) mod maintenance;
mod membership;
mod notification;
mod organization;
mod past_version;
pub(crate) mod presence;
pub(crate) mod recovery;
mod relocation;
pub(crate) mod restore;
mod rotation;
mod rule;
mod sealing;
pub(crate) mod security_settings;
mod sink;

use minicbor::Decode;

pub use access::{
    Scoped, all_providers, all_scoped, bindings_at, bindings_of, has_two_person_rule, owned_by,
    provider_secret, scoped, sessions_of, sessions_of_person, two_person_rule_index,
};
pub use access_decisions::{access_decisions, lacks_access_decision};
pub use audit::{
    AuditFault, AuditVerdict, audit_entries, audit_entry, audit_floor, audit_head, audit_number_at,
    audited_organizations, creation_entry, scan_audit, verify_audit,
};
pub use audit_retention::{audit_retention, audit_retentions, first_own_entry, removable_audit};
pub use cluster::{
    clock, epoch, idempotency_record, is_initialized, origin, relearning_since, restored_head,
    settings,
};
pub use content::{
    application_key, collection_policies, document_notes, document_requests, document_totals,
    erasing_organizations, erasures, has_event, live_documents, sink_decoding,
};
pub use coverage::{
    DiscardedEvent, coverage, deleted_formations, deleted_sinks, discarded_event, discarded_events,
};
pub use dead_letter::{dead_letter, dead_letter_event, dead_letters};
pub use device_keys::{all_former_keys, current_key, device_keys, former_keys};
pub use directory::{
    account, accounts, denied_by_migration, directory_entry, directory_trust, governs_group,
    indexed_entries, indexed_ids, provisioning, scan_directory, session_secret,
};
pub use document::{
    DocumentContent, arrival, change_hashes, device_name, document, documents,
    documents_changed_after, first_change_hashes, has_change, scan_documents,
};
pub use enrollment::{
    certificate, certificates, certificates_expiring, count_expiring, enrollment_counters,
    enrollment_request, enrollment_requests, enrollment_window, has_admitted_by_certificate,
    node_of_key, requests_of_source, revocation, revocations, revoked_key, token, token_creator,
    tokens,
};
pub use evidence::{
    admitted_by, audit_key, audit_mark, forwarding, forwarding_credentials, forwardings,
    marked_entry,
};
pub use expiry::next_expiry;
pub(crate) use formation::formations_in_slot_order;
pub use formation::{
    active_formations, formation, formations, genesis, link_report, link_settings, mesh_id_owner,
    peer, peers, shared_port_key,
};
pub use formation_settings::formation_settings;
pub use generated_keys::{GeneratedKey, KeyKind, keys_before_fips, visible_keys};
pub use history::{
    IndexedChange, change_sequence, document_base, document_checkpoint, document_content,
    document_state, history_usage, history_usages, scan_change_index, scan_changes,
};
pub use import::{import_mark, is_imported_organization, last_imported_entry};
pub use ingress::{
    count_ingress_commands, ingress_cursor, ingress_dead_letters, ingress_health, ingress_queue,
};
pub use inventory::{listed_device, listed_devices};
pub use job::{dead_letters_of_job, job, job_progress, jobs, running_jobs};
pub use journal::{
    JournalBounds, JournaledEvent, bound_ids_from, deleted_content, hide_deleted_content,
    is_content_deleted, journal_bounds, journal_events, journal_organizations, journal_row,
    missed_deletions, observed_after, sequence_at,
};
pub use maintenance::{
    DELETION_IN_PROGRESS, clock_gaps, clock_jump, deleting_organizations, is_being_deleted,
    limits_versions, proxied_sinks_from, uptime,
};
pub use membership::{removed_node, removed_nodes};
pub use notification::{all_notifiers, notifier, notifier_secret, notifiers};
pub use organization::{
    counters, has_organization, organization, organization_row, organizations,
    organizations_in_use, organizations_with_events,
};
pub use past_version::{next_with_past_versions, past_version_after, scan_past_versions};
pub use presence::{
    contact_hours, device_presence, device_presences, presence_after_removal, presence_settings,
};
pub use recovery::{
    erased_after, erased_document, erased_documents, lacks_record, publishes_withheld,
    recovery_destinations, recovery_records,
};
pub use relocation::{
    is_chain_closed, known_as, moving_organizations, relocation, relocations, successors,
};
pub use restore::{
    all_formations, awaits_confirmation, cursor_lag, expected_log, is_held, predecessors,
    reopened_rotations, restore_state, unconfirmed_certificates,
};
pub use rotation::{is_renewable, previous_genesis, renewal_grace, returning_node, rotation};
pub use rule::{has_provider, rules, rules_revision};
pub use sealing::{SealedRow, key_rewrap, node_keys, scan_sealed};
pub use security_settings::{
    IdleTimeouts, OUTBOUND_ALLOW, PUBLIC_URL, REQUIRE_FIPS, notice_id, requires_fips,
    security_settings,
};
pub use sink::{all_sinks, cursor, sink, sink_credentials, sink_history, sinks};

use crate::codec;
use crate::keys::KeyRange;
use crate::space::{ReadError, Reader, Space};

/// Reads one record.
///
/// # Errors
/// The store failed, or the bytes can't be decoded as this record type.
pub fn record<T>(reader: &dyn Reader, space: Space, key: &[u8]) -> Result<Option<T>, ReadError>
where
    T: for<'b> Decode<'b, ()>,
{
    let mut record = None;
    reader.look(space, key, &mut |bytes| record = Some(decode(space, bytes)))?;
    record.transpose()
}

/// Visits the records of a range in key order until `visit` returns `false`.
///
/// # Errors
/// The store failed, or a row can't be decoded as this record type.
pub fn scan_records<T>(
    reader: &dyn Reader,
    space: Space,
    range: &KeyRange,
    reverse: bool,
    visit: &mut dyn FnMut(&[u8], T) -> bool,
) -> Result<(), ReadError>
where
    T: for<'b> Decode<'b, ()>,
{
    let mut failed = None;
    reader.scan(
        space,
        &range.0,
        &range.1,
        reverse,
        &mut |key, value| match decode(space, value) {
            Ok(record) => visit(key, record),
            Err(error) => {
                failed = Some(error);
                false
            }
        },
    )?;
    failed.map_or(Ok(()), Err)
}

/// Reads at most `limit` records of a range in key order.
fn records<T>(
    reader: &dyn Reader,
    space: Space,
    range: &KeyRange,
    limit: usize,
) -> Result<Vec<T>, ReadError>
where
    T: for<'b> Decode<'b, ()>,
{
    let mut found = Vec::new();
    if limit > 0 {
        scan_records(reader, space, range, false, &mut |_, record| {
            found.push(record);
            found.len() < limit
        })?;
    }
    Ok(found)
}

/// Decodes a row.
pub(crate) fn decode<T>(space: Space, bytes: &[u8]) -> Result<T, ReadError>
where
    T: for<'b> Decode<'b, ()>,
{
    codec::decode_exact(bytes).map_err(|reason| corrupt(space, reason))
}

/// Returns the error for a row that can't be decoded.
pub(crate) fn corrupt(space: Space, reason: impl ToString) -> ReadError {
    ReadError::Decode { space: space.name(), reason: reason.to_string() }
}
