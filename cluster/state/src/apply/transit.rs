//! The rows that carry an organization to a new cluster, and their arrival (ADR 0007).
//!
//! They are a valid state of their own: the organization, the cluster's settings and keys, and the platform's providers,
//! roles and tokens, on which the organization's access may depend. Nothing is lost on the way, so unlike a
//! [restore](super::restore), an arrival changes no sequence, cursor or token.

use super::audit::{self, DONE, NewEntry};
use super::overlay::Overlay;
use super::restore::{Facts, Visit};
use super::work::Entry;
use crate::codec;
use crate::ids::OrgId;
use crate::keys::kinds::RowKind;
use crate::keys::{self, OwnedRow};
use crate::query;
use crate::query::restore::{predecessors, restore_state};
use crate::query::security_settings::{PUBLIC_URL, security_settings};
use crate::record::recovery::RestoreState;
use crate::record::{
    AuditAction, ClusterKey, MeshIdOwner, Relocation, RelocationPhase, RoleBinding, Successor,
};
use crate::space::{Family, ReadError, Reader, Space};
use crate::version_gates::LINEAGE_FROM;

/// Visits the rows that carry an organization, in the order that a store expects.
///
/// # Errors
/// The rows can't be read, the organization hasn't stopped for a move, or `visit` returned an error.
pub fn each_row<E: From<ReadError>>(
    reader: &dyn Reader,
    org: &OrgId,
    visit: &mut Visit<'_, E>,
) -> Result<(), E> {
    let Some(stopped) = query::relocation(reader, org)?.filter(Relocation::is_exportable) else {
        return Err(ReadError::Store {
            space: "relocation",
            source: "the move was canceled".into(),
        }
        .into());
    };
    let record_key = OwnedRow::Relocation.key(Some(org));
    let record = codec::encode(&Relocation {
        phase: RelocationPhase::InTransit,
        revoked_at: None,
        ..stopped
    });
    let spaces = Family::ALL
        .into_iter()
        .flat_map(|family| Space::ALL.iter().filter(move |space| space.family() == family));
    for &space in spaces {
        for (start, end) in space.exported_ranges(org) {
            let mut result = Ok(());
            reader.scan(space, &start, &end, false, &mut |key, value| {
                let value =
                    if space == Space::Cluster && key == record_key { &record } else { value };
                result = match is_carried(space, org, key, value) {
                    Ok(true) => visit(space, key, value),
                    other => other.map(drop).map_err(E::from),
                };
                result.is_ok()
            })?;
            result?;
        }
    }
    Ok(())
}

/// Whether a row in one of the exported ranges is carried.
fn is_carried(space: Space, org: &OrgId, key: &[u8], value: &[u8]) -> Result<bool, ReadError> {
    let corrupt = |error| query::corrupt(space, error);
    Ok(match space {
        // The range of the cluster's own rows covers every kind in this space.
        Space::Cluster => RowKind::of(space, key).is_none_or(|kind| {
            kind.exported_prefixes(org).iter().any(|prefix| key.starts_with(prefix))
        }),
        Space::MeshId | Space::MeshSlot => {
            codec::decode_exact::<MeshIdOwner>(value).map_err(corrupt)?.org_id == *org
        }
        Space::OrganizationName => value == org.as_str().as_bytes(),
        Space::Expiry => {
            key.get(size_of::<u64>()).is_none_or(|byte| *byte == Space::UsedProof.byte())
        }
        Space::GranteeRole => codec::decode_exact::<RoleBinding>(value)
            .map_err(corrupt)?
            .grant
            .org_id
            .is_none_or(|own| own == *org),
        _ => true,
    })
}

/// Returns the move that a row announces. It precedes every row that a restore would change.
pub fn announced(space: Space, key: &[u8], value: &[u8]) -> Option<Relocation> {
    let is_record = space == Space::Cluster && key.starts_with(&OwnedRow::Relocation.range().0);
    let record = is_record.then(|| codec::decode_exact::<Relocation>(value).ok()).flatten();
    record.filter(|record| record.phase == RelocationPhase::InTransit)
}

/// Makes the carried rows the state of a new cluster, whose log starts at `index`.
///
/// # Errors
/// The rows can't be read.
pub fn arrive(
    overlay: &mut Overlay<'_>,
    carried: Relocation,
    facts: &Facts,
    index: u64,
) -> Result<(), ReadError> {
    let org = carried.org_id.clone();
    if let Some(mut settings) = query::settings(overlay)? {
        let mut successors = query::successors(overlay, &org)?;
        successors.push(Successor::new(
            facts.cluster_id,
            query::known_as(overlay, &org, settings.cluster_id)?,
        ));
        overlay.put_record(Space::Cluster, OwnedRow::Successors.key(Some(&org)), &successors)?;
        settings.cluster_id = facts.cluster_id;
        overlay.put_record(Space::Cluster, keys::cluster(ClusterKey::Settings), &settings)?;
    }
    // Providers would send this cluster's users back to the source.
    let mut security = security_settings(overlay)?;
    if security.remove(PUBLIC_URL).is_some() {
        overlay.put_record(Space::Cluster, OwnedRow::SecuritySettings.key(None), &security)?;
    }
    let arrived = Relocation { phase: RelocationPhase::Arrived, ..carried };
    overlay.put_record(Space::Cluster, OwnedRow::Relocation.key(Some(&org)), &arrived)?;
    let entry = Entry {
        index,
        term: facts.term,
        now: query::clock(overlay)?.now.max(facts.time_ms),
        stamp: facts.time_ms,
    };
    let mut state = RestoreState { arrived_at: entry.now, ..restore_state(overlay)? };
    if super::version::current(overlay)? >= LINEAGE_FROM {
        state.add_predecessor(predecessors(overlay)?, facts.from_cluster);
    }
    overlay.put_record(Space::Cluster, OwnedRow::RestoreState.key(None), &state)?;
    let target = &format!("organization/{org} of {}", facts.describe());
    let new = NewEntry {
        actor: &facts.actor,
        action: AuditAction::RestoreCluster,
        target,
        result: DONE,
        count: 1,
    };
    audit::append(overlay, &entry, None, new)
}
