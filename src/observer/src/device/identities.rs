//! Which keys belong to one device. (ADR 0072)

use std::collections::{BTreeMap, HashMap, HashSet};

use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{FormerKeys, KeyChange};

/// The successors of a formation's former keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Identities {
    /// The last key under which a former key's documents were kept.
    kept: HashMap<PublicKey, PublicKey>,
    /// The current key of each former one.
    current: HashMap<PublicKey, PublicKey>,
}

impl Identities {
    pub(crate) fn new(devices: &BTreeMap<PublicKey, FormerKeys>) -> Self {
        let mut all = Self::default();
        for (current, former) in devices {
            for key in former.0.iter().map(|one| one.key) {
                let path = former.path(key).take_while(|one| one.change != KeyChange::Replaced);
                all.kept.extend(path.last().map(|last| (key, last.successor)));
                all.current.insert(key, *current);
            }
        }
        all
    }

    /// Returns the key that stands for whoever holds this key's documents. Hardware that was replaced has documents of
    /// its own, even if it returns.
    pub(crate) fn holder(&self, key: PublicKey) -> PublicKey {
        self.kept.get(&key).copied().unwrap_or(key)
    }

    /// Whether `device` has taken the place of `other`.
    pub(crate) fn succeeds(&self, device: PublicKey, other: PublicKey) -> bool {
        self.current.get(&other) == Some(&device)
    }

    /// Returns each former key whose documents were kept, with [its holder](Identities::holder).
    pub(crate) fn kept(&self) -> impl Iterator<Item = (PublicKey, PublicKey)> {
        self.kept.iter().map(|(key, holder)| (*key, *holder))
    }

    /// Returns the current keys that have got a former one since `earlier`.
    pub(crate) fn successors_since(&self, earlier: &Self) -> HashSet<PublicKey> {
        let linked = self.current.iter().filter(|(key, now)| earlier.current.get(key) != Some(now));
        linked.map(|(_, current)| *current).collect()
    }

    /// Returns the former keys whose documents a holder has kept.
    pub(super) fn former(&self, holder: PublicKey) -> impl Iterator<Item = PublicKey> {
        self.kept.iter().filter(move |(_, kept)| **kept == holder).map(|(key, _)| *key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.current.is_empty()
    }
}
