//! Tracks which version of each document each device last reported to this leader, and learns from that which devices
//! relay it.
//!
//! The replicated state records only the holders that matter after a failover. Losing this in-memory data
//! makes the rule less precise: it may mark a document diverged when it could have picked a version.
//! The entries are therefore not dropped to meet the memory budget. Instead they are small, because there is one
//! for each document and device, and have a limit of their own.

mod mentions;

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};

use super::Transport;
use crate::device::timing::REORDER_WINDOW;
use crate::document::rule::{Gap, Position};
use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;
pub(crate) use mentions::{MentionSource, Novelty};

/// Maximum memory of a formation's holdings, which is a million of them. At the limit, the quarter of the documents
/// that were mentioned longest ago is dropped.
const HOLDINGS_BYTES_MAX: usize = 24 << 20;
/// Estimated memory of a document's table slot.
const DOCUMENT_BYTES: usize = 96;
/// Estimated memory of a holding.
const HOLDING_BYTES: usize = 24;
/// A device that has reported this many new versions in a row doesn't merely pass on stale copies.
const STREAK_VERSIONS_MIN: u8 = 3;
/// How long the mesh is assumed to carry the versions that the gateway missed.
const GAP_SECONDS: u32 = 24 * 3600;

/// Stands for a document's key: 128 bits of a hash with a secret key, so devices can't cause a collision.
type Fingerprint = [u64; 2];

/// One device's state of one document.
pub(crate) struct Holding {
    /// The index in [`DeviceVersions::devices`].
    device: u32,
    /// The low bits of the link's ID. They are compared only with the IDs of the same device's later links.
    link: u32,
    pub(crate) position: Position,
    pub(crate) transport: Transport,
    /// Whether the device's next version is one that it got while it was connected.
    pub(crate) is_live: bool,
    /// Whether the device has ever shown that another one is ahead of it, as by reporting a version second.
    pub(crate) has_copied: bool,
    /// Whether, since the device's last report, a version has become current from the backlog of a device that has never
    /// copied. That one is more likely the writer, and may have replaced what this device returns with.
    is_overtaken: bool,
    /// How many versions in a row the device has reported before the gateway had them.
    leads: u8,
    /// How many of them, since it last held the current version, had a lower version field.
    regressions: u8,
    /// A byte of the hash of the latest version that `leads` counts.
    latest_lead: u8,
    /// Some bits of the heads that it reported last; 0 before its first report.
    latest: u32,
    /// When it last reported other heads than before, in seconds since [`DeviceVersions::started`] plus 1; 0 if it never has.
    updated_at: u32,
}

/// What is known about one document.
#[derive(Default)]
struct Tracked {
    device_versions: Box<[Holding]>,
    /// `None` until this leader has stored a version.
    learned: Option<Learned>,
    /// The value of [`DeviceVersions::mentions`] at the latest one.
    mentioned: u64,
}

#[derive(Clone, Copy)]
struct Learned {
    /// The device that delivered the current version.
    source: u32,
    /// Whether an earlier leader stored the first version, so that any device may have written the document before.
    is_inherited: bool,
    /// [`Holding::is_overtaken`] for the devices that have yet to report the document.
    overtakes_newcomers: bool,
    gap: Gap,
    /// When the gap was last renewed, in seconds since [`DeviceVersions::started`].
    gap_at: u32,
    /// The low bits of [`Holding::latest`] for the last versions that became current since the source repeated a report.
    /// They may have arrived out of order.
    unsettled: [u16; 4],
}

/// What the gateway has learned about a document and a device that reports it.
#[derive(Clone, Copy)]
pub(crate) struct Evidence {
    /// The device that delivered the current version.
    pub source: Option<PublicKey>,
    /// See [`crate::document::rule::Report::is_relay`].
    pub is_relay: bool,
    /// Whether the device keeps reporting versions that nobody else has, which no stale copies would explain.
    pub has_streak: bool,
    pub gap: Gap,
    /// What the gateway has missed since the device's last report.
    pub gap_since_report: Gap,
}

/// The holdings of one formation.
pub(crate) struct DeviceVersions {
    hasher: RandomState,
    documents: HashMap<Fingerprint, Tracked>,
    devices: Vec<PublicKey>,
    device_indexes: HashMap<PublicKey, u32>,
    /// The versions that await a second report, and when each was first reported.
    unconfirmed: HashMap<(Fingerprint, PublicKey), (Hash32, Instant)>,
    /// Since when a device's versions have suggested that its clock or counter was reset.
    resets: HashMap<(Fingerprint, PublicKey), Instant>,
    mentions: u64,
    started: Instant,
    charge: Charge,
}

impl DeviceVersions {
    pub(crate) fn new(budget: &MemoryBudget, now: Instant) -> Self {
        Self {
            hasher: RandomState::new(),
            documents: HashMap::new(),
            devices: Vec::new(),
            device_indexes: HashMap::new(),
            unconfirmed: HashMap::new(),
            resets: HashMap::new(),
            mentions: 0,
            started: now,
            charge: budget.charge(Usage::SyncState, 0),
        }
    }

    /// Gives what is known about a former key to its successor. What the successor has reported itself stays.
    pub(crate) fn rename(&mut self, former: PublicKey, successor: PublicKey) {
        let Some(old) = self.device_indexes.remove(&former) else { return };
        let new = *self.device_indexes.entry(successor).or_insert(old);
        self.devices[old as usize] = successor;
        for tracked in self.documents.values_mut().filter(|_| new != old) {
            tracked
                .learned
                .iter_mut()
                .filter(|one| one.source == old)
                .for_each(|one| one.source = new);
            let has_new = tracked.device_versions.iter().any(|one| one.device == new);
            for holding in tracked.device_versions.iter_mut().filter(|one| one.device == old) {
                if has_new {
                    holding.position = Position::Unknown;
                } else {
                    holding.device = new;
                }
            }
        }
    }

    /// Returns a device's holding of a document, and creates it if needed.
    pub(crate) fn of(&mut self, document: &DocumentKey, device: PublicKey) -> &mut Holding {
        if self.charge.bytes() >= HOLDINGS_BYTES_MAX {
            self.evict();
        }
        let device = self.index_of(device);
        let fingerprint = self.fingerprint(document);
        let Tracked { device_versions, learned, mentioned } =
            self.documents.entry(fingerprint).or_default();
        self.mentions += 1;
        *mentioned = self.mentions;
        let found = device_versions.iter().position(|holding| holding.device == device);
        let at = found.unwrap_or_else(|| {
            self.charge
                .add(HOLDING_BYTES + if device_versions.is_empty() { DOCUMENT_BYTES } else { 0 });
            let mut extended = std::mem::take(device_versions).into_vec();
            extended.reserve_exact(1);
            extended.push(Holding {
                device,
                link: 0,
                position: Position::Unknown,
                transport: Transport::Sync,
                is_live: false,
                has_copied: false,
                is_overtaken: learned.is_some_and(|learned| learned.overtakes_newcomers),
                leads: 0,
                regressions: 0,
                latest_lead: 0,
                latest: 0,
                updated_at: 0,
            });
            *device_versions = extended.into_boxed_slice();
            device_versions.len() - 1
        });
        &mut device_versions[at]
    }

    /// Records that a device reported the current version, which the gateway already had.
    pub(crate) fn record_held(&mut self, document: &DocumentKey, device: PublicKey) {
        let holding = self.of(document, device);
        // A device that merely repeats its report, also to a new leader, may be the one that delivered the version.
        let is_copy = holding.position != Position::Current;
        let index = holding.device;
        let is_first = holding.position == Position::Unknown;
        let learned =
            self.documents.get(&self.fingerprint(document)).and_then(|tracked| tracked.learned);
        if is_copy && learned.map_or(!is_first, |learned| learned.source != index) {
            let holding = self.of(document, device);
            holding.has_copied = true;
            holding.leads = 0;
        }
        self.settle(document, device, Position::Current);
    }

    /// Records that a document has changed while the gateway wasn't watching.
    pub(crate) fn record_gap(&mut self, document: &DocumentKey, now: Instant) {
        let now = self.seconds(now);
        let fingerprint = self.fingerprint(document);
        if let Some(learned) =
            self.documents.get_mut(&fingerprint).and_then(|one| one.learned.as_mut())
        {
            learned.widen(Gap::Certain, now);
        }
    }

    /// Records that a device reported a version that the gateway didn't have.
    pub(crate) fn record_lead(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        version: Hash32,
    ) {
        let holding = self.of(document, device);
        if holding.leads == 0 || holding.latest_lead != version.0[0] {
            holding.leads = holding.leads.saturating_add(1);
            holding.latest_lead = version.0[0];
        }
    }

    /// Records that a device reported a version that the gateway didn't have, and that is older by its version field.
    /// Returns whether it has done so too often for stale copies.
    pub(crate) fn record_regression(&mut self, document: &DocumentKey, device: PublicKey) -> bool {
        let count = &mut self.of(document, device).regressions;
        *count = count.saturating_add(1);
        *count >= STREAK_VERSIONS_MIN
    }

    /// Returns for how long [`DeviceVersions::record_regression`] has been true, counted from the first call of this.
    pub(crate) fn reset_for(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        now: Instant,
    ) -> Duration {
        now - *self.resets.entry((self.fingerprint(document), device)).or_insert(now)
    }

    /// Records that a device's version has become current. `gap` is what its arrival implies.
    pub(crate) fn record_write(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        gap: Gap,
        now: Instant,
    ) {
        let now = self.seconds(now);
        let fingerprint = self.fingerprint(document);
        let holding = self.of(document, device);
        let source = holding.device;
        let overtakes = gap > Gap::None && !holding.has_copied;
        let latest = holding.latest as u16;
        let Some(tracked) = self.documents.get_mut(&fingerprint) else { return };
        let learned = tracked.learned.get_or_insert_with(|| Learned::new(source, gap, now));
        learned.source = source;
        learned.overtakes_newcomers |= overtakes;
        learned.unsettled.rotate_right(1);
        learned.unsettled[0] = latest;
        learned.widen(gap, now);
        for other in tracked.device_versions.iter_mut().filter(|other| other.device != source) {
            other.is_overtaken |= overtakes;
            if other.position == Position::Current {
                other.leads = 0;
            }
        }
    }

    /// Returns the evidence about a device. `holder` is the recorded one, on which a new leader has to rely.
    pub(crate) fn evidence(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        holder: Option<PublicKey>,
        now: Instant,
    ) -> Evidence {
        let Holding { position, has_copied, is_overtaken, leads, .. } = *self.of(document, device);
        let learned =
            self.documents.get(&self.fingerprint(document)).and_then(|tracked| tracked.learned);
        let source = learned.map(|learned| self.devices[learned.source as usize]).or(holder);
        let has_streak = leads >= STREAK_VERSIONS_MIN;
        // This leader may not have seen how the device got its first version, or the current one.
        let is_first_report = position == Position::Unknown && leads <= 1;
        let may_have_copied =
            source != Some(device) && (is_first_report || position == Position::Current);
        let may_be_returning_writer =
            position == Position::Unknown && learned.is_none_or(|learned| learned.is_inherited);
        let has_missed = is_overtaken && !may_be_returning_writer;
        Evidence {
            source,
            is_relay: (has_copied || may_have_copied) && !has_streak,
            has_streak,
            gap: learned.map_or(Gap::Certain, |learned| learned.gap_since(self.seconds(now))),
            gap_since_report: if has_missed { Gap::Certain } else { Gap::None },
        }
    }

    /// Takes the recorded holder for the source, unless this leader has stored a version. Call it before a new version.
    pub(crate) fn assume_source(
        &mut self,
        document: &DocumentKey,
        holder: PublicKey,
        now: Instant,
    ) {
        let source = self.of(document, holder).device;
        let learned = Learned::new(source, Gap::Certain, self.seconds(now));
        if let Some(tracked) = self.documents.get_mut(&self.fingerprint(document)) {
            tracked.learned.get_or_insert(Learned { is_inherited: true, ..learned });
        }
    }

    /// Whether a device has reported a document on this link.
    pub(crate) fn is_live_on(
        &mut self,
        document: &DocumentKey,
        device: PublicKey,
        link: LinkId,
    ) -> bool {
        let holding = self.of(document, device);
        holding.link == link as u32 && holding.is_live
    }

    /// Records that the device's report has been handled.
    pub(crate) fn settle(&mut self, document: &DocumentKey, device: PublicKey, position: Position) {
        let holding = self.of(document, device);
        holding.has_copied |=
            holding.position == Position::Unknown && position == Position::Superseded;
        holding.is_overtaken = false;
        holding.position = position;
        holding.is_live = true;
        if position == Position::Current && std::mem::take(&mut holding.regressions) > 0 {
            self.resets.remove(&(self.fingerprint(document), device));
        }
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
            Some(&(first, at)) if first == version => now >= at + REORDER_WINDOW,
            _ => {
                self.unconfirmed.insert(key, (version, now));
                false
            }
        }
    }

    /// Returns the devices that have this position.
    pub(crate) fn at(
        &self,
        document: &DocumentKey,
        position: Position,
    ) -> impl Iterator<Item = PublicKey> {
        let device_versions = self
            .documents
            .get(&self.fingerprint(document))
            .into_iter()
            .flat_map(|one| &one.device_versions);
        let found = device_versions.filter(move |one| one.position == position);
        found.map(|one| self.devices[one.device as usize])
    }

    /// Records that the current version has been replaced or deleted.
    pub(crate) fn supersede(&mut self, document: &DocumentKey) {
        let fingerprint = self.fingerprint(document);
        for holding in self
            .documents
            .get_mut(&fingerprint)
            .into_iter()
            .flat_map(|one| &mut one.device_versions)
        {
            if holding.position == Position::Current {
                holding.position = Position::Superseded;
            }
        }
    }

    fn evict(&mut self) {
        let mut mentions: Vec<u64> =
            self.documents.values().map(|tracked| tracked.mentioned).collect();
        let quarter = mentions.len() / 4;
        let threshold = *mentions.select_nth_unstable(quarter).1;
        let evicted = self.documents.extract_if(|_, tracked| tracked.mentioned <= threshold);
        self.charge.subtract(
            evicted
                .map(|(_, one)| DOCUMENT_BYTES + one.device_versions.len() * HOLDING_BYTES)
                .sum(),
        );
        self.unconfirmed.retain(|(document, _), _| self.documents.contains_key(document));
        self.resets.retain(|(document, _), _| self.documents.contains_key(document));
    }

    fn index_of(&mut self, device: PublicKey) -> u32 {
        *self.device_indexes.entry(device).or_insert_with(|| {
            self.devices.push(device);
            self.devices.len() as u32 - 1
        })
    }

    fn seconds(&self, now: Instant) -> u32 {
        now.saturating_duration_since(self.started).as_secs() as u32
    }

    fn fingerprint(&self, document: &DocumentKey) -> Fingerprint {
        [0_u8, 1].map(|half| self.hasher.hash_one((half, document)))
    }
}

impl Learned {
    fn new(source: u32, gap: Gap, now: u32) -> Self {
        Self {
            source,
            is_inherited: false,
            overtakes_newcomers: false,
            gap,
            gap_at: now,
            unsettled: [0; 4],
        }
    }

    fn widen(&mut self, gap: Gap, now: u32) {
        if gap > Gap::None {
            self.gap = self.gap_since(now).max(gap);
            self.gap_at = now;
        }
    }

    fn gap_since(&self, now: u32) -> Gap {
        if now.saturating_sub(self.gap_at) > GAP_SECONDS { Gap::None } else { self.gap }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holding_fits_its_estimate() {
        assert!(size_of::<Holding>() <= HOLDING_BYTES);
    }

    #[test]
    fn limit_drops_only_the_documents_that_were_mentioned_longest_ago() {
        let mut device_versions =
            DeviceVersions::new(&MemoryBudget::of_bytes(1 << 30), Instant::now());
        let device = PublicKey([1; 32]);
        let key = |number: usize| DocumentKey::from_trusted(format!("tracks:{number}"));
        let count = 2 * HOLDINGS_BYTES_MAX / (DOCUMENT_BYTES + HOLDING_BYTES);
        device_versions.settle(&key(0), device, Position::Current);
        for number in 1..count {
            device_versions.settle(&key(number), device, Position::Current);
            assert_eq!(device_versions.of(&key(0), device).position, Position::Current);
        }
        assert!(
            device_versions.charge.bytes() <= HOLDINGS_BYTES_MAX + DOCUMENT_BYTES + HOLDING_BYTES
        );
        assert_eq!(
            [1, count - 1]
                .map(|number| device_versions.at(&key(number), Position::Current).count()),
            [0, 1]
        );
    }
}
