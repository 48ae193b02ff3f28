//! The rotation of a formation's secret and authority (ADR 0065). Since version 9.

use minicbor::{Decode, Encode};

use super::Certificate;
use crate::ids::PublicKey;

/// A formation's latest rotation, with what earlier rotations still determine. The default is a formation that was
/// never rotated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Rotation {
    /// The record version of the genesis that this rotation created.
    #[n(0)]
    pub generation: u64,
    /// Unix time in ms.
    #[n(1)]
    pub started_at: u64,
    /// The principal that started the rotation.
    #[n(2)]
    pub started_by: String,
    /// Unix time in ms at which the previous credentials ended; `None` while they work.
    #[n(3)]
    pub finished_at: Option<u64>,
    /// The generation that introduced the current secret; 0 if the secret was never replaced.
    #[n(4)]
    pub secret_generation: u64,
    /// The authority that this rotation replaced; `None` if it kept the authority.
    #[n(5)]
    pub previous_authority: Option<PublicKey>,
    /// The log index at which the current authority was introduced.
    #[n(6)]
    pub authority_index: u64,
    /// Certificates with a lower serial admit no device, although they can be renewed.
    #[n(7)]
    pub trusted_from: u64,
    /// The log index at which this rotation started.
    #[n(8)]
    pub index: u64,
    /// Orders this rotation among those of other clusters and of lost histories, which reuse log indexes. It is the time in
    /// microseconds, like the indexes after a restore, unless the previous rotation's is higher. Since cluster version 11.
    #[n(9)]
    pub(crate) order: Option<u64>,
}

impl Rotation {
    /// Returns a number that is higher for a later rotation.
    pub(crate) fn order(&self) -> u64 {
        self.order.unwrap_or(self.index)
    }

    /// Whether the previous credentials work beside the new ones.
    pub fn is_in_progress(&self) -> bool {
        self.generation > 0 && self.finished_at.is_none()
    }

    /// Whether this rotation replaces the secret.
    pub fn rotates_secret(&self) -> bool {
        self.generation > 0 && self.secret_generation == self.generation
    }

    /// Whether the previous secret still admits devices.
    pub fn accepts_previous_secret(&self) -> bool {
        self.is_in_progress() && self.rotates_secret()
    }

    /// Whether a certificate predates this rotation. It is then due for renewal, so that the audit log shows which
    /// devices were given the new credentials.
    pub fn outdates(&self, certificate: &Certificate) -> bool {
        certificate.serial < self.index
    }

    /// Whether a valid certificate still admits its device.
    pub fn trusts(&self, certificate: &Certificate) -> bool {
        certificate.serial >= self.trusted_from
    }
}
