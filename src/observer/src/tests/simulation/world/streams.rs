//! Chooses the connection and the stream on which a device sends.

use std::time::Duration;

use peat_gateway_mesh::frame::Frame;

use super::{Node, World};
use crate::reply::LinkId;
use crate::tests::simulation::device::Streams;
use crate::tests::simulation::network::{Piece, Toward};
use crate::tests::simulation::script::Unit;

/// A device's persistent stream.
#[derive(Clone, Copy)]
pub(super) struct Stream {
    link: LinkId,
    opened_at: Duration,
}

impl Node {
    /// Handles the end of one of the device's connections.
    pub(super) fn disconnect(&mut self, link: LinkId) {
        self.device.disconnect();
        self.stream.take_if(|stream| stream.link == link);
    }

    /// Returns the link on which the device opens new streams.
    fn known_link(&self) -> Option<LinkId> {
        self.link.filter(|_| self.device.has_entry)
    }

    /// Returns the link of the persistent stream, which is opened if there is none.
    fn stream_link(&mut self, now: Duration) -> Option<LinkId> {
        let kept = self.stream.filter(|stream| now - stream.opened_at < self.streams.age_max());
        self.stream = kept.or_else(|| Some(Stream { link: self.known_link()?, opened_at: now }));
        self.stream.map(|stream| stream.link)
    }
}

impl World {
    pub(super) fn send_frame(&mut self, unit: Unit, frame: Frame) {
        let node = &mut self.nodes[unit];
        if node.streams == Streams::PerFrame {
            let link = node.known_link();
            self.send(link, Toward::Gateway, Piece::Frame(frame));
        } else {
            let link = node.stream_link(self.agenda.now());
            self.send_batch(link, vec![frame]);
        }
    }

    pub(super) fn send_list(&mut self, unit: Unit, frames: Vec<Frame>) {
        self.ledger.report.listed += frames.len() as u64;
        let node = &mut self.nodes[unit];
        let link = match node.streams {
            Streams::PerFrame | Streams::Expiring => node.known_link(),
            Streams::Lasting => node.stream_link(self.agenda.now()),
        };
        self.send_batch(link, frames);
    }

    fn send_batch(&mut self, link: Option<LinkId>, frames: Vec<Frame>) {
        let is_listed = frames.len() > 1;
        self.send(link, Toward::Gateway, Piece::BatchStart(frames.len() as u64));
        for frame in frames {
            self.send(link, Toward::Gateway, Piece::Entry { frame, is_listed });
        }
    }
}
