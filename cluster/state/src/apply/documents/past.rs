//! Keeps the versions that events supersede, for as long as the collection's policy says. (ADR 0069)

use crate::apply::overlay::Deleted;
use crate::apply::work::{ApplyContext, Decided};
use crate::command::TrimPastVersions;
use crate::ids::{AppId, DocumentKey, OrgId};
use crate::outcome::Outcome;
use crate::query::maintenance::limits_versions;
use crate::record::{Document, EventKind, PAST_VERSION_BYTES_MAX, PastVersion, RunEvent};
use crate::space::Space;
use crate::{keys, query};

/// Maximum number of versions that one command deletes.
const DELETED_ROWS_MAX: u64 = 8192;
/// Maximum size of the versions that one command deletes, apart from the last.
const DELETED_BYTES_MAX: u64 = 8 << 20;

/// Describes a document's current version, without its content.
pub(in crate::apply) fn current(record: &Document) -> PastVersion {
    PastVersion {
        from: record.last_modified,
        document_sequence: record.document_sequence,
        sender: record.holder,
        clock_reading: record.clock_reading(),
        ..PastVersion::default()
    }
}

/// Keeps the version that an event has superseded, whose content is the event's `before` image. Without images, the
/// version is left out, and reads of its time say that it is unknown.
pub(in crate::apply) fn keep(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    mut version: PastVersion,
    kind: EventKind,
    event: &RunEvent,
) -> Decided<()> {
    let Some(images) = &event.images else { return Ok(()) };
    if let Some(splice) = &images.before {
        let after = if kind == EventKind::Snapshot { &event.patches } else { &images.after };
        let content = splice.apply(after).filter(|text| text.len() <= PAST_VERSION_BYTES_MAX);
        let Some(content) = content else { return Ok(()) };
        version.content = content;
        version.is_wrapped = images.is_before_wrapped;
    }
    version.until = work.entry.now;
    version.until_device_time =
        event.device_time.as_ref().and_then(|time| time.reading.plausible());
    let key = keys::past_version((org, app), document, version.until, version.document_sequence);
    Ok(work.rows.put_record(Space::DocumentCheckpoint, key, &version)?)
}

/// Deletes a bounded number of the versions that the policies no longer keep.
pub(in crate::apply) fn trim(work: &mut ApplyContext<'_>, command: &TrimPastVersions) -> Decided {
    let org = &command.org_id;
    let app = &command.app_id;
    let policies = query::collection_policies(&work.rows, org, app)?;
    let is_limited = limits_versions(&work.rows, org)?;
    let mut total = Deleted::default();
    let before = command.before.filter(|_| is_limited).unwrap_or(0);
    for document in &command.documents {
        let cutoff = match policies.of(document).and_then(|policy| policy.keep_versions_ms) {
            Some(kept_ms) => work.retention_time()?.saturating_sub(kept_ms).max(before),
            None => u64::MAX,
        };
        if !delete_before(work, org, app, document, cutoff, &mut total)? {
            break;
        }
    }
    Ok(Outcome::Done)
}

/// Deletes a bounded number of a document's versions. Returns whether none is left.
pub(in crate::apply) fn erase(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Decided<bool> {
    delete_before(work, org, app, document, u64::MAX, &mut Deleted::default())
}

/// Deletes versions that were superseded before `cutoff`, and adds them to `total`. Returns whether there is room left.
fn delete_before(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    cutoff: u64,
    total: &mut Deleted,
) -> Decided<bool> {
    let range = (
        keys::past_version((org, app), document, 0, 0),
        keys::past_version((org, app), document, cutoff, 0),
    );
    let rows = total.rows;
    let bytes = total.bytes;
    let has_room = |more: &Deleted| {
        rows + more.rows < DELETED_ROWS_MAX && bytes + more.bytes < DELETED_BYTES_MAX
    };
    let deleted = work.rows.delete_range(Space::DocumentCheckpoint, &range, &has_room)?;
    total.rows = rows + deleted.rows;
    total.bytes = bytes + deleted.bytes;
    Ok(has_room(&deleted))
}
