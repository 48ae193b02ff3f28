//! Commands that change which credentials a formation trusts. Since cluster version 9.

use minicbor::{Decode, Encode};

use super::SignedCertificate;
use crate::ids::{AppId, OrgId, PublicKey};
use crate::record::SealedSecret;

/// Maximum number of certificates that one rotation reissues, so that they fit into a log entry.
pub const REISSUED_MAX: usize = 2000;

/// Changes which credentials a formation trusts. Rejected with: `formation_not_found`, `rotation_conflict`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangeTrust {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// The change to make.
    #[n(2)]
    pub change: TrustChange,
}

impl ChangeTrust {
    /// Creates the command.
    pub fn new(formation: (OrgId, AppId), change: TrustChange) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, change }
    }
}

/// The content of a [`ChangeTrust`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum TrustChange {
    /// Replaces the genesis. A new secret revokes the formation's enrollment tokens, which a lost device may hold.
    #[n(0)]
    StartRotation(#[n(0)] Box<RotationStart>),
    /// Ends the previous credentials of the rotation with this [`crate::record::Rotation::generation`].
    #[n(1)]
    FinishRotation(#[n(0)] u64),
    /// Sets how long after its expiration a certificate can be renewed, in ms.
    #[n(2)]
    SetRenewalGrace(#[n(0)] u64),
    /// Lets these keys, which a restored cluster knows only from before its restore, have a rotated secret. Since cluster
    /// version 10.
    #[n(3)]
    Confirm(#[n(0)] Vec<PublicKey>),
}

/// The new credentials of a formation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct RotationStart {
    /// The new genesis, which has the same mesh ID and the next record version.
    #[n(0)]
    pub genesis: SealedSecret,
    /// The replaced genesis, bound to [`crate::keys::previous_genesis_record`], if the secret changes.
    #[n(1)]
    pub previous_genesis: Option<SealedSecret>,
    /// The replaced authority's key, if the authority changes.
    #[n(2)]
    pub previous_authority: Option<PublicKey>,
    /// Whether the previous credentials end at once. This also ends those of an unfinished rotation.
    #[n(3)]
    pub is_emergency: bool,
    /// At most [`REISSUED_MAX`] certificates of devices that can't renew.
    #[n(4)]
    pub reissued: Vec<Reissue>,
    /// Whether the caller supplied the new secret. Only approvals and, since cluster version 10, audit entries use it.
    #[n(5)]
    pub is_secret_chosen: Option<bool>,
}

impl RotationStart {
    /// Creates a rotation that changes nothing but the record version.
    pub fn new(genesis: SealedSecret) -> Self {
        Self {
            genesis,
            previous_genesis: None,
            previous_authority: None,
            is_emergency: false,
            reissued: Vec::new(),
            is_secret_chosen: None,
        }
    }
}

/// The successor of a certificate. It has another key if the device derives its key from the secret.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Reissue {
    /// The serial of the certificate to replace.
    #[n(0)]
    pub serial: u64,
    /// The successor.
    #[n(1)]
    pub certificate: SignedCertificate,
}

impl Reissue {
    /// Pairs a certificate's serial with its successor.
    pub fn new(serial: u64, certificate: SignedCertificate) -> Self {
        Self { serial, certificate }
    }
}
