//! Opens and closes the world's links, and moves their packets.

use std::hash::Hash as _;
use std::time::{Duration, Instant};

use super::{Event, Link, World};
use crate::link::outbox::Next;
use crate::reply::LinkId;
use crate::tests::simulation::network::{Connection, Packet, Piece, Toward};
use crate::tests::simulation::script::Unit;

/// How often a device dials a peer that it has lost.
const DIAL_INTERVAL: Duration = Duration::from_secs(5);
/// How long it takes to dial again after either side has closed a connection.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// How often a sender tries again during an outage.
const RETRANSMIT_INTERVAL: Duration = Duration::from_secs(1);

impl World {
    /// Has a device and the gateway connect after `delay`, or as soon after that as they can.
    pub(super) fn dial(&mut self, unit: Unit, delay: Duration) {
        let node = &mut self.nodes[unit];
        if node.uplink.is_some()
            && node.link.is_none()
            && !std::mem::replace(&mut node.is_dialing, true)
        {
            self.agenda.after(delay, Event::Dial(unit));
        }
    }

    pub(super) fn try_dial(&mut self, unit: Unit) {
        let path = self.nodes[unit].uplink.expect("only a device with an uplink dials");
        if self.can_connect(unit) {
            self.agenda.after(path.handshake_time(), Event::Connect(unit));
        } else {
            self.agenda.after(DIAL_INTERVAL, Event::Dial(unit));
        }
    }

    /// The gateway doesn't dial a peat-protocol device, which waits for its old connection to end.
    fn can_connect(&self, unit: Unit) -> bool {
        let node = &self.nodes[unit];
        let is_waiting = node.device.has_entry && !node.device.kind.forgets_connections();
        self.leader.is_some() && !node.is_uplink_down && !is_waiting
    }

    pub(super) fn connect(&mut self, unit: Unit) {
        if !self.can_connect(unit) {
            return self.agenda.after(DIAL_INTERVAL, Event::Dial(unit));
        }
        self.trace(format_args!("unit {unit} connects"));
        self.last_link += 1;
        let link = self.last_link;
        let opened_at = self.agenda.now();
        let node = &mut self.nodes[unit];
        let connection = Connection::new(node.uplink.unwrap(), opened_at);
        let leader = self.leader.as_mut().unwrap();
        leader.connect(link, node.id, node.device.kind, &connection, self.agenda.moment());
        self.links.insert(link, Link { unit, opened_at, connection });
        node.is_dialing = false;
        node.is_redialed = false;
        node.link = Some(link);
        node.device.connect();
        self.apply_effects(unit);
    }

    /// Ends a link on the gateway's side. A device that can't be told keeps the connection until it times out.
    pub(super) fn close(&mut self, link: LinkId) {
        let Link { unit, connection, .. } = self.links.remove(&link).unwrap();
        self.trace(format_args!("unit {unit} disconnects"));
        self.closed_bytes += connection.bytes();
        connection.abandon();
        let node = &mut self.nodes[unit];
        node.link = None;
        if self.leader.is_some() && !node.is_uplink_down {
            node.disconnect(link);
        } else {
            let kind = node.device.kind;
            // The device's timeout starts with its next keep-alive.
            let ends_at = connection.heard_at + kind.keep_alive_interval() + kind.idle_timeout();
            let delay = ends_at.saturating_sub(self.agenda.now());
            self.agenda.after(delay, Event::LingeringEnds(unit, link));
        }
        if let Some(leader) = &mut self.leader {
            leader.disconnect(link, self.agenda.moment());
            self.dial(unit, RECONNECT_DELAY);
        }
    }

    /// Removes the gateway from a device's table. If there is a newer connection, the device then reads it, but opens
    /// no stream on it.
    pub(super) fn end_lingering(&mut self, unit: Unit, link: LinkId) {
        self.trace(format_args!("unit {unit} drops its entry"));
        self.nodes[unit].disconnect(link);
    }

    /// Sends keep-alives, and closes the connections that have timed out or are too old.
    pub(super) fn maintain_links(&mut self) {
        let now = self.agenda.now();
        let mut ended = Vec::new();
        for (id, link) in &mut self.links {
            let node = &self.nodes[link.unit];
            let kind = node.device.kind;
            let silence = now - link.connection.heard_at;
            let is_old = kind.connection_age_max().is_some_and(|age| now >= link.opened_at + age);
            if is_old || silence >= kind.idle_timeout() {
                ended.push(*id);
            } else if !node.is_uplink_down && silence >= kind.keep_alive_interval() {
                link.connection.keep_alive(now);
            }
        }
        ended.into_iter().for_each(|link| self.close(link));
    }

    /// Sends what the outboxes allow, and closes the links that the gateway wants closed. Returns when more is allowed.
    pub(super) fn drain_outboxes(&mut self) -> Option<Instant> {
        let now = self.agenda.moment().instant;
        let mut due = Vec::new();
        for (link, handle) in self.leader.as_ref()?.handles.clone() {
            if let Some(reason) = handle.close.reason() {
                self.trace(format_args!("the gateway closes link {link}: {reason:?}"));
                self.redials += 1;
                self.nodes[self.links[&link].unit].is_redialed = true;
                self.close(link);
                continue;
            }
            while let Some(load) = self.links[&link].connection.load() {
                match handle.outbox.try_pop(load, now) {
                    Next::Frame(frame) => {
                        self.send(Some(link), Toward::Device, Piece::Frame(frame))
                    }
                    Next::Later(time) => {
                        due.push(time);
                        break;
                    }
                    Next::Blocked | Next::Nothing => break,
                }
            }
        }
        due.into_iter().min()
    }

    pub(super) fn has_backlog(&self, unit: Unit) -> bool {
        self.nodes[unit].link.is_some_and(|link| self.links[&link].connection.has_backlog())
    }

    /// Queues data on a link, unless that has closed.
    pub(super) fn send(&mut self, link: Option<LinkId>, toward: Toward, piece: Piece) {
        let Some(link) = link.filter(|link| self.links.contains_key(link)) else { return };
        if let Some(frame) = piece.frame() {
            (self.agenda.now(), link, &frame.key, &frame.payload).hash(&mut self.digest);
            let bytes = frame.payload.len();
            let place = if matches!(piece, Piece::Entry { .. }) { " in a batch" } else { "" };
            self.trace(format_args!(
                "link {link} to {toward:?}: {:?} {}, {bytes} B{place}",
                frame.kind, frame.key
            ));
        }
        if self.links.get_mut(&link).unwrap().connection.send(toward, piece) {
            self.agenda.after(Duration::ZERO, Event::Transmit(link, toward));
        }
    }

    pub(super) fn transmit(&mut self, link: LinkId, toward: Toward) {
        let Some(Link { unit, connection, .. }) = self.links.get_mut(&link) else { return };
        if self.nodes[*unit].is_uplink_down {
            return self.agenda.after(RETRANSMIT_INTERVAL, Event::Transmit(link, toward));
        }
        let mut losses = 0;
        while self.script.below(100) < connection.path.loss_percent {
            losses += 1;
        }
        if let Some(departure) = connection.transmit(toward, losses, self.agenda.now()) {
            self.agenda.after(departure.transfer_time, Event::Transmit(link, toward));
            self.agenda.after(departure.delay, Event::Arrive(link, toward, departure.packet));
        }
    }

    pub(super) fn arrive(&mut self, link: LinkId, toward: Toward, packet: Packet) {
        let Some(Link { unit, connection, .. }) = self.links.get_mut(&link) else { return };
        let unit = *unit;
        let now = self.agenda.now();
        for delivery in connection.arrive(toward, packet, now) {
            match toward {
                Toward::Gateway => self.leader.as_mut().unwrap().receive(link, delivery),
                Toward::Device => self.nodes[unit].device.receive(link, delivery.frame, now),
            }
        }
        self.apply_effects(unit);
    }
}
