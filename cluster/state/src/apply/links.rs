//! Stores the measurements and the settings of the links to devices.

use super::contacts;
use super::work::{ApplyContext, Decided, found, reject};
use crate::command::{ChangeLinks, LinkChange, PEERS_PER_COMMAND_MAX, ReportLinks};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::outcome::Outcome;
use crate::record::{LinkReport, Peer};
use crate::rejection::Message;
use crate::space::{Reader as _, Space};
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
            contacts::record_traffic(work, (org_id, app_id, device), (&known, report))?;
            let report = LinkReport { secret_generation, ..report.clone() };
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
    let ChangeLinks { org_id, app_id, device, change } = command;
    work.parent_formation(org_id, app_id)?;
    let mut all = query::link_settings(&work.rows, org_id, app_id)?;
    let (settings, peers) = match device {
        None => (&mut all.formation, query::peers(&work.rows, org_id, app_id)?),
        Some(key) => {
            let peer = query::peer(&work.rows, org_id, app_id, &key.to_string())?;
            let peer = found(peer, || Message::PeerNotFound { key: *key })?;
            (all.devices.entry(*key).or_default(), vec![peer])
        }
    };
    match change {
        LinkChange::SetBudget(bytes) => settings.hourly_budget_bytes = *bytes,
        LinkChange::Check => settings.check_requested_at = Some(work.entry.now),
        LinkChange::Dismiss => {
            settings.dismissed_at = Some(work.entry.now);
            clear_outstanding(work, org_id, app_id, peers)?;
        }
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
