//! Plans the entries of the old gateway's enrollment log.

use peat_gateway_api_types::{
    IMPORTED_ENTRY_BYTES_MAX, ImportRecord, ImportedAuditEntry, ImportedDecision,
};
use peat_gateway_state::record::{imported_token_hash, imported_token_id};

use super::{Findings, Item, parse_rows, shorten};
use crate::records;
use crate::renames::{self, Rename};
use crate::report::{Outcome, Report};
use crate::source::{Row, Table};

/// Maximum size in bytes of a subject or a reason. Both fit in an entry along with its IDs.
const TEXT_BYTES_MAX: usize = IMPORTED_ENTRY_BYTES_MAX * 3 / 8;

/// Returns an organization's entries, oldest first. Adds a change that affects many entries to `organization`.
pub(super) fn entries(
    renames: &[Rename],
    org: &str,
    rows: &[Row],
    organization: &mut Findings,
    report: &mut Report,
) -> Vec<Item> {
    let mut entries = parse_rows::<records::AuditEntry>(org, Table::Audit, rows, report);
    // The cluster would take the second one for a repetition.
    entries.dedup_by(|entry, previous| {
        let is_duplicate = entry.subject.id == previous.subject.id;
        if is_duplicate {
            report.skip(&entry.subject, Outcome::LeftOut, "an earlier entry has the same ID");
        }
        is_duplicate
    });
    entries.sort_by_key(|entry| entry.record.timestamp_ms);
    let mut items = Vec::new();
    let mut has_secrets = false;
    for mut entry in entries {
        let record = &mut entry.record;
        if let Some(secret) = record.subject.strip_prefix("token:") {
            let id = imported_token_hash(secret).map(|hash| imported_token_id(&hash).to_string());
            if id.is_some() || record.idp_id == "token" {
                record.subject = format!("token:{}", id.as_deref().unwrap_or("unknown"));
                has_secrets = true;
            }
        }
        let mut is_shortened = shorten(&mut record.subject, TEXT_BYTES_MAX);
        if let ImportedDecision::Denied(denied) = &mut record.decision {
            let reason = &mut denied.reason;
            is_shortened |= shorten(reason, TEXT_BYTES_MAX);
        }
        if is_shortened {
            entry.changed(format!("its subject or reason was shortened to {TEXT_BYTES_MAX} bytes"));
        }
        items.push(
            entry.into_item(
                |audit_id,
                 records::AuditEntry {
                     app_id, idp_id, subject, decision, timestamp_ms, ..
                 }| {
                    let app_id = renames::new_id(renames, org, Some(&app_id));
                    ImportRecord::AuditEntry(ImportedAuditEntry {
                        audit_id,
                        timestamp_ms,
                        app_id,
                        idp_id,
                        subject,
                        decision,
                    })
                },
            ),
        );
    }
    if !items.is_empty() {
        let reason =
            "its audit entries have new IDs; the detail `original_audit_id` has the old one";
        organization.push((Outcome::Changed, reason.to_owned()));
    }
    if has_secrets {
        let reason = "its audit entries name tokens by their new IDs instead of their secrets";
        organization.push((Outcome::Changed, reason.to_owned()));
    }
    items
}
