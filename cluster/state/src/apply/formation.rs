//! Applies the commands that create, change and delete formations.

use super::overlay::Overlay;
use super::slots;
use super::work::{ApplyContext, Decided, check_revision, echo, found, reject};
use super::{cascade, deletion_steps, sink_row};
use crate::command::{CreateFormation, DeleteFormation, UpdateFormation};
use crate::ids::{AppId, OrgId, check_name};
use crate::keys;
use crate::outcome::Outcome;
use crate::query;
use crate::record::{
    CollectionPolicies, EnrollmentSettings, Formation, FormationStatus, MeshAccess, MeshIdOwner,
    PEER_ADDRESS_BYTES_MAX, STATIC_PEERS_MAX,
};
use crate::rejection::Message;
use crate::space::{ReadError, Reader, Space};
use crate::version_gates::SAFE_DEFAULTS_FROM;

/// Length of a mesh ID, in characters.
const MESH_ID_BYTES: usize = 8;

/// Creates an active formation with its genesis.
pub(super) fn create(work: &mut ApplyContext<'_>, command: CreateFormation) -> Decided {
    let CreateFormation {
        org_id,
        app_id,
        mesh_id,
        enrollment_policy,
        genesis,
        static_peers,
        enrollment,
        shared_port_key,
    } = command;
    if let Err(error) = check_name(app_id.as_str()) {
        return reject(Message::InvalidAppId { error });
    }
    check_mesh_id(&mesh_id)?;
    check_static_peers(&static_peers)?;
    if genesis.record_version != 1 {
        return reject(Message::GenesisVersion { version: genesis.record_version });
    }
    let organization = work.parent_organization(&org_id)?;
    if query::formation(&work.rows, &org_id, &app_id)?.is_some() {
        return reject(Message::FormationExists { org: org_id, app: app_id });
    }
    deletion_steps::check_is_free(work, &org_id, Some(&app_id))?;
    if query::mesh_id_owner(&work.rows, &mesh_id)?.is_some() {
        // The rejection doesn't reveal the owner, which may be another organization.
        return reject(Message::MeshIdTaken { mesh_id });
    }
    let mut counters = query::counters(&work.rows, &org_id)?;
    let max = organization.quotas.max_formations;
    if counters.formations >= max {
        return reject(Message::FormationQuota { org: org_id, max });
    }
    counters.formations += 1;
    let key = keys::formation(&org_id, &app_id);
    let owner = MeshIdOwner { org_id: org_id.clone(), app_id: app_id.clone() };
    work.rows.put_record(Space::OrganizationCounters, keys::organization(&org_id), &counters)?;
    deletion_steps::end_predecessor(work, &org_id, &app_id)?;
    work.rows.put_record(Space::MeshId, keys::mesh_id(&mesh_id), &owner)?;
    work.rows.put_record(Space::Genesis, key, &genesis)?;
    if work.has_version(SAFE_DEFAULTS_FROM)? {
        let policies = CollectionPolicies { peat_defaults: Some(true), ..Default::default() };
        work.rows.put_record(
            Space::Peer,
            keys::collection_policies(&org_id, &app_id),
            &policies,
        )?;
    }
    let mesh_slot = match &shared_port_key {
        Some(key) => {
            if !work.rows.has(Space::SharedPortKey, &keys::shared_port_key())? {
                work.rows.put_record(Space::SharedPortKey, keys::shared_port_key(), key)?;
            }
            None
        }
        None => slots::take(&mut work.rows, &owner)?,
    };
    let formation = Formation {
        org_id,
        app_id,
        mesh_id,
        enrollment_policy,
        status: FormationStatus::Active,
        created_at: work.entry.now,
        revision: work.entry.index,
        static_peers,
        documents: 0,
        enrollment,
        mesh_slot,
        changed: work.last_change()?,
        shared_port: shared_port_key.map(|_| true),
    };
    write(work, formation)
}

/// Updates a formation.
pub(super) fn update(work: &mut ApplyContext<'_>, command: UpdateFormation) -> Decided {
    let mut formation = existing(work, &command.org_id, &command.app_id)?;
    check_revision(command.expected_revision, formation.revision)?;
    if let Some(policy) = command.enrollment_policy {
        formation.enrollment_policy = policy;
    }
    if let Some(status) = command.status {
        formation.status = status;
    }
    if let Some(static_peers) = command.static_peers {
        check_static_peers(&static_peers)?;
        formation.static_peers = static_peers;
    }
    if command.enrollment.is_some() {
        formation.enrollment = command.enrollment;
    }
    formation.revision = work.entry.index;
    formation.changed = work.last_change()?;
    write(work, formation)
}

/// Deletes a formation with its genesis, certificates, tokens, peers and documents. Its events stay in the
/// journal.
pub(super) fn delete(work: &mut ApplyContext<'_>, command: &DeleteFormation) -> Decided {
    let DeleteFormation { org_id, app_id, expected_revision, sends_deletions } = command;
    let formation = existing(work, org_id, app_id)?;
    check_revision(*expected_revision, formation.revision)?;
    super::deleted_content::record(work, org_id, app_id)?;
    work.rows.delete(Space::MeshId, keys::mesh_id(&formation.mesh_id))?;
    slots::free(&mut work.rows, &formation)?;
    // Tokens are keyed by organization and token ID, so they aren't in the formation's range.
    for token in query::tokens(&work.rows, org_id, app_id, None, usize::MAX)? {
        work.rows.delete(Space::EnrollmentToken, keys::token(org_id, &token.token_id))?;
    }
    super::access::delete_rules(work, org_id, app_id)?;
    super::access::delete_grants(work, org_id, Some(app_id))?;
    if query::application_key(&work.rows, org_id, app_id)?.is_some() {
        sink_row::reopen_decrypting(work, org_id)?;
    }
    deletion_steps::begin(work, org_id, Some(app_id))?;
    cascade::delete_formation(&mut work.rows, org_id, app_id)?;
    let mut counters = query::counters(&work.rows, org_id)?;
    counters.formations = counters.formations.saturating_sub(1);
    work.rows.put_record(Space::OrganizationCounters, keys::organization(org_id), &counters)?;
    if *sends_deletions == Some(true) {
        deletion_steps::remove_from_sinks(work, org_id, app_id)?;
    }
    work.effects.configuration = true;
    work.effects.formations = true;
    Ok(Outcome::Done)
}

/// Configures existing formations to keep accepting changes from any node with their secret. Otherwise the
/// upgrade would disconnect nodes that have no certificate.
pub(super) fn keep_access_by_secret(rows: &mut Overlay<'_>) -> Result<(), ReadError> {
    let mut formations = Vec::new();
    let range = keys::full_range();
    query::scan_records(rows, Space::Formation, &range, false, &mut |_, formation: Formation| {
        formations.push(formation);
        true
    })?;
    for mut formation in formations {
        let settings = formation.enrollment_settings();
        let mesh_access = settings.mesh_access.or(Some(MeshAccess::Secret));
        // Keep the revision, because `If-Match` only covers writes by clients.
        formation.enrollment = Some(EnrollmentSettings { mesh_access, ..settings });
        let key = keys::formation(&formation.org_id, &formation.app_id);
        rows.put_record(Space::Formation, key, &formation)?;
    }
    Ok(())
}

fn existing(work: &ApplyContext<'_>, org: &OrgId, app: &AppId) -> Decided<Formation> {
    let formation = query::formation(&work.rows, org, app)?;
    found(formation, || Message::FormationNotFound {
        org: echo(org.as_str()),
        app: echo(app.as_str()),
    })
}

pub(super) fn write(work: &mut ApplyContext<'_>, formation: Formation) -> Decided {
    let key = keys::formation(&formation.org_id, &formation.app_id);
    work.rows.put_record(Space::Formation, key, &formation)?;
    work.effects.configuration = true;
    work.effects.formations = true;
    Ok(Outcome::Formation(formation))
}

fn check_mesh_id(mesh_id: &str) -> Decided<()> {
    let upper_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'A'..=b'F');
    if mesh_id.len() == MESH_ID_BYTES && mesh_id.bytes().all(upper_hex) {
        return Ok(());
    }
    reject(Message::InvalidMeshId { length: MESH_ID_BYTES })
}

fn check_static_peers(peers: &[String]) -> Decided<()> {
    let fits = |peer: &String| (1..=PEER_ADDRESS_BYTES_MAX).contains(&peer.len());
    if peers.len() <= STATIC_PEERS_MAX && peers.iter().all(fits) {
        return Ok(());
    }
    reject(Message::InvalidStaticPeers)
}
