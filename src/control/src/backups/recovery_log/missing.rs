//! Decides whether the state lacks a record, or has moved past it.
//!
//! A running cluster reads its own log, including the files of nodes that have left. So every way in which a state can
//! rightly differ from an older file of its own history must be listed here.

use peat_gateway_state::query::lacks_record;
use peat_gateway_state::record::{RecoveryFact, RecoveryRecord};
use peat_gateway_state::{ReadError, Reader, query};

use crate::enrollment::BACKDATED_MS;

/// The file that a record is from.
#[derive(Clone, Copy)]
pub(super) enum Source {
    OwnCluster,
    /// Another cluster wrote it at this Unix time in ms.
    OtherCluster(u64),
}

/// Whether a record must be replayed.
pub(super) fn is_missing(
    reader: &dyn Reader,
    record: &RecoveryRecord,
    source: Source,
) -> Result<bool, ReadError> {
    let version = query::settings(reader)?.map_or(0, |settings| settings.version);
    Ok(lacks_record(reader, &record.for_version(version))?
        && !is_superseded(reader, record, source)?)
}

fn is_superseded(
    reader: &dyn Reader,
    record: &RecoveryRecord,
    source: Source,
) -> Result<bool, ReadError> {
    let RecoveryRecord { org_id: org, app_id: app, fact, formation_created_at, .. } = record;
    if let Some(created_at) = *formation_created_at
        && query::formation(reader, org, app)?.is_some_and(|own| own.created_at > created_at)
    {
        return Ok(true);
    }
    Ok(match fact {
        RecoveryFact::RevokedNode(node) => {
            // An operator lifts it by certifying a key for the node ID, and the revocation of that node's key replaces it.
            let certificate = query::certificate(reader, org, app, node)?;
            let certified_at = certificate.map(|own| own.issued_at + BACKDATED_MS);
            let revocation = match query::revoked_key(reader, org, app, node)? {
                Some(key) => query::revocation(reader, org, app, &key)?,
                None => None,
            };
            let known_since = certified_at.max(revocation.map(|own| own.revoked_at));
            known_since.is_some_and(|since| match source {
                // It knew no key when it wrote the record.
                Source::OwnCluster => true,
                Source::OtherCluster(written_at) => since > written_at,
            })
        }
        RecoveryFact::Reissue(new) => match query::certificate(reader, org, app, &new.node_id)? {
            // Serials are log indexes, which a rolled-back cluster uses again.
            Some(own) => own.generation >= new.generation && own.issued_at >= new.issued_at,
            // It was purged.
            None => new.is_expired_at(query::clock(reader)?.now),
        },
        RecoveryFact::Rotation(..) | RecoveryFact::Revocation(_) | RecoveryFact::Erasure(..) => {
            false
        }
    })
}
