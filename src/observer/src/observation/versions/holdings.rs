//! Tracks which version of each document each device last reported to this leader.
//!
//! The replicated state records only the holders that matter after a failover. Losing this in-memory data
//! makes the rule more conservative: it may mark a document diverged when it could have picked a version.
//! Holdings are therefore never dropped to meet the memory budget. Instead they are small, because there is one
//! for each document and device.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};

use super::Transport;
use crate::document::rule::Position;
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;

/// Maximum number of holdings per formation, at most 8 MiB. At the limit, all are cleared.
const HOLDINGS_MAX: usize = 100_000;
/// Estimated memory of a document's table slot.
const DOCUMENT_BYTES: usize = 56;
/// Estimated memory of a holding, with the allocator's rounding.
const HOLDING_BYTES: usize = 14;
/// Minimum time between two reports of a version for the second to confirm the first. Frames travel
/// on separate streams, so a single report may have been overtaken by a newer one.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(1);

/// Stands for a document's key: 128 bits of a hash with a secret key, so devices can't cause a collision.
type Fingerprint = [u64; 2];

/// One device's state of one document.
pub(crate) struct Holding {
    /// The index in [`Holdings::devices`].
    device: u32,
    /// The low bits of the link's ID. They are compared only with the IDs of the same device's later links.
    link: u32,
    pub(crate) position: Position,
    pub(crate) transport: Transport,
    /// Whether the device's next version is one that it got while it was connected.
    pub(crate) is_live: bool,
}

/// The holdings of one formation.
pub(crate) struct Holdings {
    hasher: RandomState,
    documents: HashMap<Fingerprint, Box<[Holding]>>,
    devices: Vec<PublicKey>,
    device_indexes: HashMap<PublicKey, u32>,
    /// The versions that await a second report, and when each was first reported.
    unconfirmed: HashMap<(Fingerprint, PublicKey), (Hash32, Instant)>,
    count: usize,
    charge: Charge,
}

impl Holdings {
    pub(crate) fn new(budget: &MemoryBudget) -> Self {
        Self {
            hasher: RandomState::new(),
            documents: HashMap::new(),
            devices: Vec::new(),
            device_indexes: HashMap::new(),
            unconfirmed: HashMap::new(),
            count: 0,
            charge: budget.charge(Usage::SyncState, 0),
        }
    }

    /// Records that a device mentioned a document. `is_live` applies only to the first mention on a link.
    pub(crate) fn mention(
        &mut self,
        document: &DocumentKey,
        (device, link): (PublicKey, LinkId),
        is_live: bool,
    ) -> &mut Holding {
        if self.count >= HOLDINGS_MAX {
            self.clear();
        }
        let holding = self.of(document, device);
        if holding.link != link as u32 {
            (holding.link, holding.is_live) = (link as u32, is_live);
        }
        holding
    }

    /// Returns a device's holding of a document, and creates it if needed.
    pub(crate) fn of(&mut self, document: &DocumentKey, device: PublicKey) -> &mut Holding {
        let device = *self.device_indexes.entry(device).or_insert_with(|| {
            self.devices.push(device);
            self.devices.len() as u32 - 1
        });
        let fingerprint = self.fingerprint(document);
        let holdings = self.documents.entry(fingerprint).or_default();
        let found = holdings.iter().position(|holding| holding.device == device);
        let at = found.unwrap_or_else(|| {
            self.count += 1;
            self.charge.add(HOLDING_BYTES + if holdings.is_empty() { DOCUMENT_BYTES } else { 0 });
            let mut extended = std::mem::take(holdings).into_vec();
            extended.reserve_exact(1);
            extended.push(Holding {
                device,
                link: 0,
                position: Position::Unknown,
                transport: Transport::Sync,
                is_live: false,
            });
            *holdings = extended.into_boxed_slice();
            holdings.len() - 1
        });
        &mut holdings[at]
    }

    /// Records that the device's report has been handled.
    pub(crate) fn settle(&mut self, document: &DocumentKey, device: PublicKey, position: Position) {
        let holding = self.of(document, device);
        (holding.position, holding.is_live) = (position, true);
        if !self.unconfirmed.is_empty() {
            self.unconfirmed.remove(&(self.fingerprint(document), device));
        }
    }

    /// Returns whether the device reported this version before, and nothing else since.
    pub(crate) fn confirms(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        version: Hash32,
        now: Instant,
    ) -> bool {
        let key = (self.fingerprint(document), device);
        match self.unconfirmed.get(&key) {
            Some(&(first, at)) if first == version => now >= at + CONFIRMATION_DELAY,
            _ => {
                self.unconfirmed.insert(key, (version, now));
                false
            }
        }
    }

    /// Returns the devices that hold the current version.
    pub(crate) fn of_current(&self, document: &DocumentKey) -> impl Iterator<Item = PublicKey> {
        let holdings = self.documents.get(&self.fingerprint(document)).into_iter().flatten();
        let current = holdings.filter(|one| one.position == Position::Current);
        current.map(|one| self.devices[one.device as usize])
    }

    /// Records that the current version has been replaced or deleted.
    pub(crate) fn supersede(&mut self, document: &DocumentKey) {
        let fingerprint = self.fingerprint(document);
        for holding in self.documents.get_mut(&fingerprint).into_iter().flatten() {
            if holding.position == Position::Current {
                holding.position = Position::Superseded;
            }
        }
    }

    fn clear(&mut self) {
        (self.documents, self.unconfirmed) = (HashMap::new(), HashMap::new());
        (self.devices, self.device_indexes, self.count) = (Vec::new(), HashMap::new(), 0);
        self.charge.set(0);
    }

    fn fingerprint(&self, document: &DocumentKey) -> Fingerprint {
        [0_u8, 1].map(|half| self.hasher.hash_one((half, document)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holding_fits_its_estimate() {
        assert!(size_of::<Holding>() <= HOLDING_BYTES);
    }
}
