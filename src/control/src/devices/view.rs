//! Describes a device for the API, across all of its keys.

use std::collections::BTreeMap;

use peat_gateway_api_types::{
    ContactHourView, DeviceDetail, DeviceKeyView, DevicePresenceView, NOT_ENROLLED,
};
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::{ContactHour, LinkReport, LinkSettings, ListedDevice};
use peat_gateway_state::{ReadError, Reader, query};

use super::device::Device;
use super::roster::Roster;
use crate::devices::links;
use crate::devices::presence::{KnownPeer, Links};

/// Describes the devices of one roster.
pub(super) struct Viewer<'v> {
    reader: &'v dyn Reader,
    roster: &'v Roster,
    formation: (&'v OrgId, &'v AppId),
    settings: LinkSettings,
    links: Links,
    sees_certificates: bool,
}

impl<'v> Viewer<'v> {
    pub(super) fn new(
        reader: &'v dyn Reader,
        roster: &'v Roster,
        sees_certificates: bool,
    ) -> Result<Self, crate::Error> {
        let formation = (&roster.formation.org_id, &roster.formation.app_id);
        let settings = query::link_settings(reader, formation.0, formation.1)?;
        let links = Links::of(reader, &roster.formation)?;
        Ok(Self { reader, roster, formation, settings, links, sees_certificates })
    }

    pub(super) fn presence(&self, device: &Device) -> Result<DevicePresenceView, ReadError> {
        let state = self.roster.state(device);
        let expectation = self.roster.expectation(device);
        let mut view = DevicePresenceView::default();
        view.endpoint_id = device.key.to_string();
        view.node_id =
            device.known_node_id().filter(|_| self.sees_certificates).map(ToString::to_string);
        view.known_ids = device.ids().collect();
        view.state = state.word().to_owned();
        let reason = self.roster.reason(device);
        view.reason = reason.map(|reason| reason.word().to_owned());
        view.explanation = reason.map(|reason| reason.to_string());
        view.since = self.roster.since(device);
        view.listed = !device.listed_as.is_empty();
        if self.sees_certificates {
            view.labels.clone_from(&device.labels);
        }
        view.last_contact = device.last_contact;
        view.interval_ms = expectation.interval_ms;
        view.muted_until = expectation.muted_until;
        view.has_own_interval = device.stored.expectation.interval_ms.is_some();
        view.retired = device.stored.is_retired;
        let report = self.roster.link_report(self.reader, device)?;
        for key in device.keys() {
            let (key, outstanding) = self.key(device, key, &report)?;
            view.keys.push(key);
            view.outstanding += outstanding;
        }
        view.round_trip_ms = report.round_trip_ms;
        view.excess_traffic_since =
            report.excess_since.filter(|_| device.connected_since.is_some());
        view.hourly_budget_bytes = self.settings.of(&device.key).hourly_budget_bytes;
        Ok(view)
    }

    /// Describes one key, and returns the documents that the gateway still waits for under it.
    fn key(
        &self,
        device: &Device,
        key: PublicKey,
        latest: &LinkReport,
    ) -> Result<(DeviceKeyView, u64), ReadError> {
        let (org, app) = self.formation;
        let mut view = DeviceKeyView::default();
        view.endpoint_id = key.to_string();
        let former = device.former.path(key).next();
        view.change = former.map(|former| former.change.word().to_owned());
        view.changed_at = former.map(|former| former.changed_at);
        // The roster has already read all about a device's only key, which spares a large fleet five lookups per device.
        let is_only_key = device.former.0.is_empty();
        let (peer, abandoned) = if is_only_key {
            (device.peer.clone(), latest.undelivered)
        } else {
            let report = query::link_report(self.reader, org, app, &key)?;
            (query::peer(self.reader, org, app, &view.endpoint_id)?, report.undelivered)
        };
        view.connected = peer.as_ref().is_some_and(|peer| self.links.since(peer).is_some());
        view.last_seen = peer.as_ref().map(|peer| peer.last_seen);
        let outstanding = peer.and_then(|peer| peer.documents_behind).unwrap_or(0);
        view.undelivered = outstanding.max(abandoned.unwrap_or(0));
        if self.sees_certificates && is_only_key && device.has_valid_certificate {
            view.node_id = device.node_id.as_ref().map(ToString::to_string);
            view.certificate = Some("valid".to_owned());
        } else if self.sees_certificates {
            self.add_certificate(&key, &mut view)?;
        }
        Ok((view, outstanding))
    }

    fn add_certificate(&self, key: &PublicKey, view: &mut DeviceKeyView) -> Result<(), ReadError> {
        let (org, app) = self.formation;
        let node = query::node_of_key(self.reader, org, app, key)?;
        let certificate = node.as_ref().map(|node| query::certificate(self.reader, org, app, node));
        let state = match certificate.transpose()?.flatten() {
            _ if query::revocation(self.reader, org, app, key)?.is_some() => "revoked",
            Some(certificate) if certificate.subject != *key => "reissued",
            Some(certificate) if certificate.is_valid_at(self.roster.now) => "valid",
            Some(_) => "expired",
            None => "none",
        };
        view.node_id = node.map(|node| node.to_string());
        view.certificate = Some(state.to_owned());
        Ok(())
    }

    pub(super) fn detail(
        &self,
        device: &Device,
        sees_documents: bool,
    ) -> Result<DeviceDetail, ReadError> {
        let mut detail = DeviceDetail::default();
        let mut hours = BTreeMap::new();
        detail.presence = self.presence(device)?;
        let (org, app) = self.formation;
        for (key, view) in device.keys().zip(&detail.presence.keys) {
            for hour in query::contact_hours(self.reader, self.formation, &key, self.roster.now)? {
                hours.entry(hour.hour).and_modify(|sum| add(sum, &hour)).or_insert(hour);
            }
            if sees_documents && view.undelivered > 0 {
                let sample = query::link_report(self.reader, org, app, &key)?.outstanding_sample;
                detail
                    .outstanding_documents
                    .extend(sample.iter().flatten().map(ToString::to_string));
            }
        }
        detail.outstanding_documents.sort_unstable();
        detail.outstanding_documents.dedup();
        detail.contacts = hours.values().map(contact_view).collect();
        if let Some(peer) = device.peer.clone() {
            let known = KnownPeer { peer, connected_since: device.connected_since, node_id: None };
            let report = self.roster.link_report(self.reader, device)?;
            let mut link = links::view(known, report, &self.settings);
            links::add_presence(&mut link, self.roster, device, self.sees_certificates);
            detail.link = Some(link);
        }
        Ok(detail)
    }
}

/// Describes a device that is only listed.
pub(super) fn not_enrolled(device: ListedDevice) -> DevicePresenceView {
    let mut view = DevicePresenceView::default();
    view.node_id = Some(device.name.to_string());
    view.known_ids = vec![device.name.to_string()];
    view.state = NOT_ENROLLED.to_owned();
    view.listed = true;
    view.labels = device.labels;
    view
}

fn add(sum: &mut ContactHour, other: &ContactHour) {
    sum.minutes |= other.minutes;
    sum.connections += other.connections;
    sum.received_bytes += other.received_bytes;
    sum.sent_bytes += other.sent_bytes;
    sum.sent_packets += other.sent_packets;
    sum.lost_packets += other.lost_packets;
    sum.round_trip_ms = sum.round_trip_ms.max(other.round_trip_ms);
}

fn contact_view(hour: &ContactHour) -> ContactHourView {
    let mut view = ContactHourView::default();
    view.began_at = hour.hour * 3_600_000;
    view.minutes = (0..60).filter(|minute| hour.minutes >> minute & 1 == 1).collect();
    view.connections = hour.connections;
    view.round_trip_ms = hour.round_trip_ms;
    view.received_bytes = hour.received_bytes;
    view.sent_bytes = hour.sent_bytes;
    view.loss = (hour.sent_packets > 0)
        .then(|| (hour.lost_packets as f64 / hour.sent_packets as f64).min(1.0));
    view
}
