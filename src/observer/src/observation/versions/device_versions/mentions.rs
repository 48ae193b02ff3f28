//! Compares each report of a device with its previous one.

use std::time::Instant;

use automerge::ChangeHash;
use peat_gateway_state::ids::{DocumentKey, PublicKey};

use super::{DeviceVersions, LinkId, Position, REORDER_WINDOW, Transport};

/// A document that a device updates at least this often changes regularly.
const REGULAR_SECONDS: u32 = 120;

/// What is new about a device's report.
#[derive(Clone, Copy, Default)]
pub(crate) struct Novelty {
    /// Whether the device's previous report had other heads, even if the gateway has these already.
    pub is_change: bool,
    /// Whether it is a live update of a document that the device doesn't update regularly.
    pub is_irregular: bool,
    /// Whether the device's previous update is so recent that another one now would be regular.
    pub is_active: bool,
}

/// Who mentioned a document, and how.
#[derive(Clone, Copy)]
pub(crate) struct MentionSource {
    pub device: PublicKey,
    pub link: LinkId,
    /// Applies only to the first mention on a link.
    pub is_live: bool,
    pub is_snapshot: bool,
}

impl DeviceVersions {
    /// Records that a device mentioned a document.
    pub(crate) fn mention(
        &mut self,
        document: &DocumentKey,
        heads: &[ChangeHash],
        source: MentionSource,
        now: Instant,
    ) -> Novelty {
        let MentionSource { device, link, is_live, is_snapshot } = source;
        let now = self.seconds(now) + 1;
        let bits = |head: &ChangeHash| u32::from_le_bytes(std::array::from_fn(|at| head.0[at]));
        let latest = heads.iter().fold(0, |all, head| all ^ bits(head));
        let holding = self.of(document, device);
        if holding.link != link as u32 {
            holding.link = link as u32;
            holding.is_live = is_live;
        }
        if is_snapshot {
            holding.transport = Transport::Snapshot;
        }
        let before = std::mem::replace(&mut holding.latest, latest);
        let index = holding.device;
        let age = now.saturating_sub(holding.updated_at);
        let is_active = holding.updated_at > 0 && age <= REGULAR_SECONDS;
        if before == latest {
            if holding.position == Position::Current && u64::from(age) > REORDER_WINDOW.as_secs() {
                let tracked = self.documents.get_mut(&self.fingerprint(document));
                let learned = tracked.and_then(|one| one.learned.as_mut());
                learned
                    .into_iter()
                    .filter(|one| one.source == index)
                    .for_each(|one| one.unsettled = [0; 4]);
            }
            return Novelty { is_active, ..Novelty::default() };
        }
        if before != 0 {
            holding.updated_at = now;
        }
        let is_irregular = before != 0 && holding.is_live && !is_active;
        Novelty { is_change: true, is_irregular, is_active }
    }

    /// Whether the version that a device has just reported may have been replaced by an earlier one that arrived later.
    pub(crate) fn may_be_reordered(&mut self, document: &DocumentKey, device: PublicKey) -> bool {
        let latest = self.of(document, device).latest as u16;
        let learned = self.documents.get(&self.fingerprint(document)).and_then(|one| one.learned);
        learned.is_none_or(|learned| learned.unsettled.contains(&latest))
    }
}
