//! Reads of collection policies, deletions, erasures and the settings for decoding.

use super::{record, scan_records};
use crate::ids::{AppId, DocumentKey, Hash32, OrgId, SinkId};
use crate::keys::{self, OwnedRow};
use crate::record::{
    CollectionPolicies, Decoding, DocumentNotes, DocumentRequests, DocumentTotals, Erasure,
    Formation, SealedSecret,
};
use crate::space::{ReadError, Reader, Space};

/// Returns a formation's collection policies.
pub fn collection_policies(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<CollectionPolicies, ReadError> {
    Ok(record(reader, Space::Peer, &keys::collection_policies(org, app))?.unwrap_or_default())
}

/// Returns the requests about a formation's documents that the leader has yet to carry out.
pub fn document_requests(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<DocumentRequests, ReadError> {
    Ok(record(reader, Space::Peer, &keys::document_requests(org, app))?.unwrap_or_default())
}

/// Returns a formation's numbers of deleted and of diverged documents, which are zero before cluster version 9.
pub fn document_totals(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<DocumentTotals, ReadError> {
    Ok(record(reader, Space::Peer, &keys::document_totals(org, app))?.unwrap_or_default())
}

/// Returns the number of a formation's documents that count against its quota.
pub fn live_documents(reader: &dyn Reader, formation: &Formation) -> Result<u32, ReadError> {
    let deleted = document_totals(reader, &formation.org_id, &formation.app_id)?.deleted;
    Ok(formation.documents.saturating_sub(deleted))
}

/// Returns a document's latest deletion and its dismissed versions.
pub fn document_notes(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
) -> Result<DocumentNotes, ReadError> {
    let (org, app) = formation;
    Ok(record(reader, Space::EventIndex, &keys::document(org, app, document))?.unwrap_or_default())
}

/// Whether a document's snapshot or tombstone with this event ID is in the index.
pub fn has_event(
    reader: &dyn Reader,
    formation: (&OrgId, &AppId),
    document: &DocumentKey,
    event_id: &Hash32,
) -> Result<bool, ReadError> {
    let (org, app) = formation;
    let key = keys::document_event(&keys::document(org, app, document), event_id);
    Ok(reader.has(Space::EventIndex, &key)?
        || reader.has(Space::EventIndex, &keys::event_index(org, app, event_id))?)
}

/// Returns an organization's unfinished erasures, oldest first.
pub fn erasures(reader: &dyn Reader, org: &OrgId) -> Result<Vec<Erasure>, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::Erasures.key(Some(org)))?.unwrap_or_default())
}

/// Returns the organizations that have unfinished erasures.
pub fn erasing_organizations(reader: &dyn Reader) -> Result<Vec<OrgId>, ReadError> {
    let mut found = Vec::new();
    let mut visit = |key: &[u8], _: Vec<Erasure>| {
        found.extend(OwnedRow::owner(key));
        true
    };
    scan_records(reader, Space::Cluster, &OwnedRow::Erasures.range(), false, &mut visit)?;
    Ok(found)
}

/// Returns a formation's encrypted application key.
pub fn application_key(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::Genesis, &keys::application_key(org, app))
}

/// Returns which encoded content a sink receives as JSON.
pub fn sink_decoding(
    reader: &dyn Reader,
    org: &OrgId,
    sink: &SinkId,
) -> Result<Decoding, ReadError> {
    Ok(record(reader, Space::SinkHistory, &keys::sink_decoding(org, sink))?.unwrap_or_default())
}
