//! The devices that operators have listed, and their labels. Since version 12. (ADR 0079)

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::ids::MeshNodeId;

/// Maximum number of listed devices per formation; more are rejected with `quota_exceeded`.
pub const LISTED_DEVICES_MAX: u32 = 10_000;
/// Maximum number of labels per device.
pub const LABELS_MAX: usize = 32;
/// Maximum size of all names and values of a device's labels. Every listing of devices reads them.
pub const LABELS_BYTES_MAX: usize = 2048;

/// A device's labels: their values by name.
pub type Labels = BTreeMap<String, String>;
/// The new value of each label that changes. `None` removes it.
pub type LabelChanges = BTreeMap<String, Option<String>>;

/// A device in a formation's inventory. It is stored by name, so it exists before the device has a key, and outlives each key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ListedDevice {
    /// Its node ID, or the endpoint ID of a device that has none.
    #[n(0)]
    pub name: MeshNodeId,
    /// What operators say about it.
    #[n(1)]
    pub labels: Labels,
    /// Unix time in ms at which it was listed, or last got a token of its own. A later revocation hides it.
    #[n(2)]
    pub listed_at: u64,
}

impl ListedDevice {
    /// Creates a device without labels.
    pub fn new(name: MeshNodeId, listed_at: u64) -> Self {
        Self { name, labels: Labels::new(), listed_at }
    }
}
