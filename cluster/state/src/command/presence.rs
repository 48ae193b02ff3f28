//! Commands about the presence of devices.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, MeshNodeId, OrgId, PublicKey};
use crate::record::{LabelChanges, PresenceState};

/// A client request about what is expected of one device, or of a formation. Rejected with: `formation_not_found`,
/// `not_found`, `invalid_settings`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangePresence {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// `None` selects the formation.
    #[n(2)]
    pub device: Option<PublicKey>,
    /// What to change.
    #[n(3)]
    pub changes: Vec<PresenceChange>,
    /// For the audit log: the node IDs from which the command's keys are derived, which takes the formation's secret to
    /// find out. Requires cluster version 11 if set.
    #[n(4)]
    pub derived_names: Option<Vec<MeshNodeId>>,
}

impl ChangePresence {
    /// Creates the command.
    pub fn new(
        formation: (OrgId, AppId),
        device: Option<PublicKey>,
        changes: Vec<PresenceChange>,
    ) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, device, changes, derived_names: None }
    }

    /// Whether the command changes which keys belong to the device.
    pub(crate) fn changes_keys(&self) -> bool {
        use PresenceChange::{Rekey, Replace, Unlink};
        self.changes.iter().any(|change| matches!(change, Replace(_) | Rekey(_) | Unlink(_)))
    }

    /// Whether the command adds, labels or removes a listed device.
    pub(crate) fn changes_inventory(&self) -> bool {
        use PresenceChange::{List, Unlist};
        self.changes.iter().any(|change| matches!(change, List(..) | Unlist(_)))
    }

    /// Whether the command changes what is expected of the devices that a selector matches.
    pub(crate) fn changes_selectors(&self) -> bool {
        use PresenceChange::{SelectorInterval, SelectorMute};
        self.changes.iter().any(|change| matches!(change, SelectorInterval(..) | SelectorMute(..)))
    }
}

/// One setting of a [`ChangePresence`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum PresenceChange {
    /// Sets or removes the contact interval, in ms.
    #[n(0)]
    Interval(#[n(0)] Option<u64>),
    /// Mutes silence for this many ms from now, or ends the muting.
    #[n(1)]
    Mute(#[n(0)] Option<u64>),
    /// Retires a device, or reinstates it.
    #[n(2)]
    Retire(#[n(0)] bool),
    /// Sets or removes a formation's [`crate::record::PresenceSettings::heartbeat_collection`].
    #[n(3)]
    HeartbeatCollection(#[n(0)] Option<String>),
    /// The device takes the place of the one with this key, without having its documents. Since version 10.
    #[n(4)]
    Replace(#[n(0)] PublicKey),
    /// The device had this key before, and has kept its documents. Since version 10.
    #[n(5)]
    Rekey(#[n(0)] PublicKey),
    /// Undoes either of those. Since version 10.
    #[n(6)]
    Unlink(#[n(0)] PublicKey),
    /// Adds a name to the inventory unless it is there, and changes its labels. Since version 12.
    #[n(7)]
    List(#[n(0)] MeshNodeId, #[n(1)] LabelChanges),
    /// Removes a name from the inventory, with its labels. Since version 12.
    #[n(8)]
    Unlist(#[n(0)] MeshNodeId),
    /// Like [`Self::Interval`], for the devices that a selector matches. Since version 12.
    #[n(9)]
    SelectorInterval(#[n(0)] String, #[n(1)] Option<u64>),
    /// Like [`Self::Mute`], for the devices that a selector matches. Since version 12.
    #[n(10)]
    SelectorMute(#[n(0)] String, #[n(1)] Option<u64>),
}

/// Records that devices have changed their state. Rejected with: `formation_not_found`, `too_many_peers`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReportPresence {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(2)]
    pub app_id: AppId,
    /// At most [`super::PEERS_PER_COMMAND_MAX`].
    #[n(3)]
    pub transitions: Vec<Transition>,
}

impl ReportPresence {
    /// Creates the command.
    pub fn new(fence: Fence, formation: (OrgId, AppId), transitions: Vec<Transition>) -> Self {
        let (org_id, app_id) = formation;
        Self { fence, org_id, app_id, transitions }
    }
}

/// A device's new state. It has no effect if the device is already in that state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Transition {
    /// The device's key.
    #[n(0)]
    pub device: PublicKey,
    /// `None` if the device is no longer part of the formation.
    #[n(1)]
    pub state: Option<PresenceState>,
    /// Unix time in ms of its last contact.
    #[n(2)]
    pub last_contact: Option<u64>,
    /// The JSON object to journal, if a sink wants presence events.
    #[n(3)]
    pub event: Option<String>,
}

impl Transition {
    /// Creates a transition without an event.
    pub fn new(device: PublicKey, state: Option<PresenceState>, last_contact: Option<u64>) -> Self {
        Self { device, state, last_contact, event: None }
    }
}
