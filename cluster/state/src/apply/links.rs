//! Stores the measurements and the settings of the links to devices.

use super::contacts;
use super::work::{ApplyContext, Decided, found, reject};
use crate::command::{ChangeLinks, LinkChange, PEERS_PER_COMMAND_MAX, ReportLinks};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::outcome::Outcome;
use crate::query::device_keys::device_keys;
use crate::record::{DeviceLinkSettings, LinkReport, PEERS_PER_FORMATION_MAX, Peer};
use crate::rejection::Message;
use crate::space::{Reader as _, Space};
use crate::version_gates::{DEVICE_KEYS_FROM, SAFE_DEFAULTS_FROM};
use crate::{keys, query};

/// Stores the reports of known peers, which bounds their number.
pub(super) fn report(work: &mut ApplyContext<'_>, command: &ReportLinks) -> Decided {
    let ReportLinks { org_id, app_id, reports, .. } = command;
    if reports.len() > PEERS_PER_COMMAND_MAX {
        return reject(Message::TooManyPeers { count: reports.len() });
    }
    work.parent_formation(org_id, app_id)?;
    for (device, report) in reports {
        if query::peer(&work.rows, org_id, app_id, &device.to_string())?.is_some() {
            // The leader reports the generation only while the device is connected.
            let known = query::link_report(&work.rows, org_id, app_id, device)?;
            let secret_generation = report.secret_generation.max(known.secret_generation);
            contacts::record_traffic(work, org_id, app_id, device, &known, report)?;
            let mut report = LinkReport { secret_generation, ..report.clone() };
            report.moved_at = if secret_generation > known.secret_generation {
                Some(work.entry.now)
            } else {
                known.moved_at
            };
            // Nodes of the previous release don't store these fields.
            if !work.has_version(DEVICE_KEYS_FROM)? {
                report.undelivered = None;
                report.excess_since = None;
                report.moved_at = None;
            }
            work.rows.put_record(
                Space::Peer,
                keys::link_report(org_id, app_id, device),
                &report,
            )?;
        }
    }
    Ok(Outcome::Done)
}

/// Records an operator's request, for the leader to act on.
pub(super) fn change(work: &mut ApplyContext<'_>, command: &ChangeLinks) -> Decided {
    let ChangeLinks { org_id, app_id, device, change, .. } = command;
    work.parent_formation(org_id, app_id)?;
    let mut all = query::link_settings(&work.rows, org_id, app_id)?;
    let now = work.entry.now;
    let update = |settings: &mut DeviceLinkSettings| match change {
        LinkChange::SetBudget(bytes) => settings.hourly_budget_bytes = *bytes,
        LinkChange::Check => settings.check_requested_at = Some(now),
        LinkChange::Dismiss => settings.dismissed_at = Some(now),
    };
    let mut peers = Vec::new();
    if let Some(device) = device {
        // A device may connect with any of its keys, such as the previous one during a rotation.
        for key in device_keys(&work.rows, org_id, app_id, device)? {
            peers.extend(query::peer(&work.rows, org_id, app_id, &key.to_string())?);
            update(all.devices.entry(key).or_default());
        }
        found(peers.first(), || Message::PeerNotFound { key: *device })?;
    } else {
        peers = query::peers(&work.rows, org_id, app_id)?;
        if !work.has_version(SAFE_DEFAULTS_FROM)? {
            peers.truncate(PEERS_PER_FORMATION_MAX);
        }
        update(&mut all.formation);
    }
    if *change == LinkChange::Dismiss {
        clear_outstanding(work, org_id, app_id, peers)?;
    }
    work.rows.put_record(Space::Peer, keys::link_settings(org_id, app_id), &all)?;
    work.effects.formations = true;
    Ok(Outcome::Done)
}

/// Resets the counts from which the next leader would restore the outstanding documents.
fn clear_outstanding(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    peers: Vec<Peer>,
) -> Decided<()> {
    let epoch = query::epoch(&work.rows)?.map(|current| current.epoch);
    for peer in peers {
        if peer.documents_behind > Some(0) && peer.connected_since(epoch, work.entry.now).is_none()
        {
            let key = keys::peer(org, app, &peer.peer_id);
            work.rows.put_record(Space::Peer, key, &Peer { documents_behind: Some(0), ..peer })?;
        }
    }
    Ok(())
}

/// Deletes the report, contacts and settings of an evicted peer. Before version 9 it has none, so nothing changes.
pub(super) fn forget(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
) -> Decided<()> {
    let key = keys::link_report(org, app, device);
    if work.rows.has(Space::Peer, &key)? {
        work.rows.delete(Space::Peer, key)?;
    }
    work.rows.delete_range(Space::Peer, &keys::contact_range(org, app, device), &|_| true)?;
    let mut settings = query::link_settings(&work.rows, org, app)?;
    if settings.devices.remove(device).is_some() {
        work.rows.put_record(Space::Peer, keys::link_settings(org, app), &settings)?;
    }
    Ok(())
}
