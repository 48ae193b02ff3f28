//! Tracks which version of each document each device last reported to this leader.
//!
//! The replicated state records only the holders that matter after a failover. Losing this in-memory data
//! makes the rule more conservative: it may mark a document diverged when it could have picked a version.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};

use super::versions::Transport;
use crate::document::rule::Position;
use crate::reply::LinkId;

/// Maximum number of holdings per formation, about 20 MiB. At the limit, all are cleared.
const HOLDINGS_MAX: usize = 100_000;
/// Minimum time between two reports of a version for the second to confirm the first. Frames travel
/// on separate streams, so a single report may have been overtaken by a newer one.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(1);

/// One device's state of one document.
pub(super) struct Holding {
    device: PublicKey,
    link: LinkId,
    pub(super) position: Position,
    pub(super) transport: Transport,
    /// Whether the device's next version is one that it got while it was connected.
    pub(super) is_live: bool,
    /// A version that awaits a second report, and when it was first reported.
    unconfirmed: Option<(Hash32, Instant)>,
}

impl Holding {
    /// Records that the device's report has been handled.
    pub(super) fn settle(&mut self, position: Position) {
        (self.position, self.is_live, self.unconfirmed) = (position, true, None);
    }

    /// Returns whether the device reported this version before, and nothing else since.
    pub(super) fn confirms(&mut self, version: Hash32, now: Instant) -> bool {
        match self.unconfirmed {
            Some((first, at)) if first == version => now >= at + CONFIRMATION_DELAY,
            _ => {
                self.unconfirmed = Some((version, now));
                false
            }
        }
    }
}

/// The holdings of one formation.
#[derive(Default)]
pub(super) struct Holdings {
    documents: HashMap<DocumentKey, Vec<Holding>>,
    count: usize,
}

impl Holdings {
    /// Records that a device mentioned a document. `is_live` applies only to the first mention on a link.
    pub(super) fn mention(
        &mut self,
        document: &DocumentKey,
        (device, link): (PublicKey, LinkId),
        is_live: bool,
    ) -> &mut Holding {
        if self.count >= HOLDINGS_MAX {
            *self = Self::default();
        }
        let holding = self.of(document, device);
        if holding.link != link {
            (holding.link, holding.is_live) = (link, is_live);
        }
        holding
    }

    /// Returns a device's holding of a document, and creates it if needed.
    pub(super) fn of(&mut self, document: &DocumentKey, device: PublicKey) -> &mut Holding {
        let holdings = self.documents.entry(document.clone()).or_default();
        let found = holdings.iter().position(|holding| holding.device == device);
        let at = found.unwrap_or_else(|| {
            self.count += 1;
            holdings.reserve_exact(1);
            holdings.push(Holding {
                device,
                link: 0,
                position: Position::Unknown,
                transport: Transport::Sync,
                is_live: false,
                unconfirmed: None,
            });
            holdings.len() - 1
        });
        &mut holdings[at]
    }

    /// Returns the devices that hold the current version.
    pub(super) fn of_current(&self, document: &DocumentKey) -> impl Iterator<Item = PublicKey> {
        let holdings = self.documents.get(document).into_iter().flatten();
        holdings.filter(|one| one.position == Position::Current).map(|one| one.device)
    }

    /// Records that the current version has been replaced or deleted.
    pub(super) fn supersede(&mut self, document: &DocumentKey) {
        for holding in self.documents.get_mut(document).into_iter().flatten() {
            if holding.position == Position::Current {
                holding.position = Position::Superseded;
            }
        }
    }
}
