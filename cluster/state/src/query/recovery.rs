//! Derives the recovery log from the state, and compares a record with it (ADR 0007).

use std::collections::BTreeSet;

use super::device_keys::former_keys;
use super::restore::all_formations;
use super::{record, scan_records};
use crate::codec::take_text;
use crate::ids::{AppId, DocumentKey, Hash32, MeshNodeId, OrgId};
use crate::keys::{self, OwnedRow};
use crate::query;
use crate::record::erased::ErasedDocument;
use crate::record::recovery::{RecoveryFact, RecoveryRecord};
use crate::record::{Formation, Revocation};
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::PUBLISHING_FROM;

/// Returns the record of a document's erasure, even if its formation no longer exists.
pub fn erased_document(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
) -> Result<Option<ErasedDocument>, ReadError> {
    record(reader, Space::Cluster, &keys::recovery::erased_document(org, app, document))
}

/// Whether choosing the version with these heads ends the withholding of an erased document's versions.
pub fn publishes_withheld(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    document: &DocumentKey,
    heads: &[Hash32],
) -> Result<bool, ReadError> {
    if erased_document(reader, org, app, document)?.is_none() {
        return Ok(false);
    }
    let mut heads = heads.to_vec();
    heads.sort_unstable();
    let divergence = query::document(reader, org, app, document)?.and_then(|head| head.divergence);
    let mut alternatives = divergence.into_iter().flat_map(|one| one.alternatives);
    let Some(chosen) = alternatives.find(|one| one.heads == heads) else { return Ok(false) };
    // In earlier cluster versions, the choice of any alternative ends it.
    let is_exact = query::settings(reader)?.is_some_and(|one| one.version >= PUBLISHING_FROM);
    Ok(chosen.content.is_none() || !is_exact)
}

/// Returns the documents of a formation that were erased after a log index.
pub fn erased_after(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    index: u64,
) -> Result<BTreeSet<DocumentKey>, ReadError> {
    let range = keys::recovery::erased_document_range(org, app);
    let mut found = BTreeSet::new();
    scan_records(reader, Space::Cluster, &range, false, &mut |key, erased: ErasedDocument| {
        let document = keys::recovery::erased_document_of(key).filter(|_| erased.index > index);
        found.extend(document.map(|(_, _, document)| document));
        true
    })?;
    Ok(found)
}

/// Returns the records of all erasures in an organization.
pub fn erased_documents(
    reader: &dyn Reader,
    org: &OrgId,
) -> Result<Vec<(AppId, DocumentKey, ErasedDocument)>, ReadError> {
    let range = keys::recovery::erased_documents_of(org);
    let mut found = Vec::new();
    scan_records(reader, Space::Cluster, &range, false, &mut |key, erased: ErasedDocument| {
        let ids = keys::recovery::erased_document_of(key);
        found.extend(ids.map(|(_, app, document)| (app, document, erased)));
        true
    })?;
    Ok(found)
}

/// Returns where the cluster's nodes keep the recovery log, oldest first.
pub fn recovery_destinations(reader: &dyn Reader) -> Result<Vec<String>, ReadError> {
    Ok(record(reader, Space::Cluster, &OwnedRow::RecoveryDestinations.key(None))?
        .unwrap_or_default())
}

/// Returns everything in the state that no restore may undo.
pub fn recovery_records(reader: &dyn Reader) -> Result<Vec<RecoveryRecord>, ReadError> {
    let mut records = Vec::new();
    for formation in all_formations(reader)? {
        records.extend(facts_of(reader, &formation)?.into_iter().map(|fact| RecoveryRecord {
            org_id: formation.org_id.clone(),
            app_id: formation.app_id.clone(),
            mesh_id: formation.mesh_id.clone(),
            fact,
            formation_created_at: Some(formation.created_at),
        }));
    }
    let range = OwnedRow::ErasedDocuments.range();
    scan_records(reader, Space::Cluster, &range, false, &mut |key, erased: ErasedDocument| {
        if let Some((org_id, app_id, document)) = keys::recovery::erased_document_of(key) {
            // An operator's choice of a withheld version doesn't carry over, because the backup may have another.
            // Nor does the trace, which describes this cluster's journal.
            let erased = ErasedDocument { is_accepted: false, trace: None, ..erased };
            let fact = RecoveryFact::Erasure(document, erased);
            records.push(RecoveryRecord {
                org_id,
                app_id,
                mesh_id: String::new(),
                fact,
                formation_created_at: None,
            });
        }
        true
    })?;
    Ok(records)
}

fn facts_of(reader: &dyn Reader, formation: &Formation) -> Result<Vec<RecoveryFact>, ReadError> {
    let org = &formation.org_id;
    let app = &formation.app_id;
    let mut facts = Vec::new();
    let rotation = query::rotation(reader, org, app)?;
    if rotation.generation > 0
        && let Some(genesis) = query::genesis(reader, org, app)?
    {
        let index = rotation.index;
        facts.push(RecoveryFact::Rotation(
            rotation,
            genesis,
            query::previous_genesis(reader, org, app)?,
        ));
        for certificate in query::certificates(reader, org, app, None, usize::MAX)? {
            if certificate.serial == index
                || former_keys(reader, org, app, &certificate.subject)? != Default::default()
            {
                facts.push(RecoveryFact::Reissue(certificate));
            }
        }
    }
    facts.extend(
        query::revocations(reader, org, app, None, usize::MAX)?
            .into_iter()
            .map(RecoveryFact::Revocation),
    );
    let (start, end) = keys::formation_range(org, app);
    reader.scan(Space::RevokedNode, &start, &end, false, &mut |key, subject| {
        let node = key
            .strip_prefix(start.as_slice())
            .and_then(take_text)
            .filter(|_| subject == Revocation::UNKNOWN_KEY.0);
        facts.extend(
            node.map(|(node, _)| RecoveryFact::RevokedNode(MeshNodeId::from_trusted(node))),
        );
        true
    })?;
    Ok(facts)
}

/// Whether replaying a record would change the state. One about a formation that the state doesn't have wouldn't.
pub fn lacks_record(reader: &dyn Reader, record: &RecoveryRecord) -> Result<bool, ReadError> {
    let RecoveryRecord { org_id: org, app_id: app, mesh_id, fact, .. } = record;
    let has_formation =
        query::formation(reader, org, app)?.is_some_and(|one| one.mesh_id == *mesh_id);
    Ok(match fact {
        RecoveryFact::Erasure(document, erased) => erased_document(reader, org, app, document)?
            .is_none_or(|own| own.erased_at < erased.erased_at),
        _ if !has_formation => false,
        RecoveryFact::Rotation(rotation, ..) => {
            let own = query::rotation(reader, org, app)?;
            (own.order(), own.finished_at.is_some())
                < (rotation.order(), rotation.finished_at.is_some())
        }
        RecoveryFact::Reissue(new) => {
            let own = query::certificate(reader, org, app, &new.node_id)?;
            own.is_none_or(|own| own.serial < new.serial && own.revoked_at.is_none())
                && query::node_of_key(reader, org, app, &new.subject)?
                    .is_none_or(|node| node == new.node_id)
                && query::revocation(reader, org, app, &new.subject)?.is_none()
        }
        RecoveryFact::Revocation(revocation) => {
            query::revocation(reader, org, app, &revocation.subject)?.is_none()
        }
        RecoveryFact::RevokedNode(node) => {
            query::revoked_key(reader, org, app, node)? != Some(Revocation::UNKNOWN_KEY)
        }
    })
}
