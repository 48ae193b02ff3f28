//! The keys that a device has had. Since version 10. (ADR 0072)

use minicbor::{Decode, Encode};

use crate::ids::PublicKey;

/// Maximum number of former keys per device. A further one evicts the oldest, with the record of its link.
pub const FORMER_KEYS_MAX: usize = 16;

/// Why a key has a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum KeyChange {
    /// A rotation has reissued its certificate for the key that the device derives from the new secret.
    #[n(0)]
    Reissued,
    /// An operator has said that the device has a new key, and still has its documents.
    #[n(1)]
    Rekeyed,
    /// An operator has said that other hardware or a new installation has taken its place.
    #[n(2)]
    Replaced,
}

impl KeyChange {
    /// Returns the name in the API and in the audit log.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Reissued => "reissued",
            Self::Rekeyed => "rekeyed",
            Self::Replaced => "replaced",
        }
    }
}

/// A key that has a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FormerKey {
    /// The key.
    #[n(0)]
    pub key: PublicKey,
    /// The next key, which may be a former one too.
    #[n(1)]
    pub successor: PublicKey,
    /// Why it has one.
    #[n(2)]
    pub change: KeyChange,
    /// Unix time in ms of that change.
    #[n(3)]
    pub changed_at: u64,
}

/// A device's former keys, oldest first. The row is stored under its current key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct FormerKeys(#[n(0)] pub Vec<FormerKey>);

impl FormerKeys {
    /// Returns the changes that lead from a key to the current one.
    pub fn path(&self, key: PublicKey) -> impl Iterator<Item = &FormerKey> {
        let find = |key: PublicKey| self.0.iter().find(|former| former.key == key);
        std::iter::successors(find(key), move |former| find(former.successor)).take(self.0.len())
    }

    /// Whether the device's documents have stayed with it since it had this key.
    pub fn has_kept_documents(&self, key: PublicKey) -> bool {
        self.path(key).all(|former| former.change != KeyChange::Replaced)
    }
}
