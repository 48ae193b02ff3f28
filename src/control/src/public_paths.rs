//! The public paths of modules that are private within a public folder. The crate root re-exports them.
//!
//! Making such a module public in its folder would add a second path to the API. Code in this crate imports from the folder.

/// Applies the retention of audit chains.
pub mod cleanup {
    pub use crate::audit::cleanup::*;
}

/// Reports whether the gateway has all data that a formation's devices hold.
pub mod completeness {
    pub use crate::documents::completeness::*;
}

/// Lists the devices that an action would disconnect.
pub mod disconnections {
    pub use crate::devices::disconnections::*;
}

/// Reports the size of an organization's document history, and sets its retention.
pub mod history {
    pub use crate::documents::history_retention::*;
}

/// Imports the data of the single-node gateway.
pub mod import {
    pub use crate::organizations::import::*;
}

/// Configures the NATS ingress, and reports its status.
pub mod ingress {
    pub use crate::organizations::ingress::*;
}

/// Reads and follows an organization's journal.
pub mod journal {
    pub use crate::organizations::journal::*;
}

/// Reports on the links to a formation's devices.
pub mod links {
    pub use crate::devices::links::*;
}

/// Changes the membership of the cluster.
pub mod members {
    pub use crate::cluster::members::*;
}

/// The addresses at which devices reach the gateway.
pub mod mesh_address {
    pub use crate::formations::mesh_address::*;
}

/// Moves an organization to a new cluster.
pub mod moves {
    pub use crate::organizations::moves::*;
}

/// Finds the formations that have no UDP port in the exposed range.
pub mod port_range {
    pub use crate::formations::port_range::*;
}

/// Lists known peers and certified devices.
pub mod presence {
    pub use crate::devices::presence::*;
}

/// Previews what a deletion would remove.
pub mod removal {
    pub use crate::organizations::removal::*;
}

/// Re-wraps all encrypted secrets under the active key.
pub mod rewrap {
    pub use crate::keys::rewrap::*;
}

/// Reads and updates the cluster settings.
pub mod settings {
    pub use crate::cluster::settings::*;
}

/// The current status of the cluster and of this node.
pub mod status {
    pub use crate::cluster::status::*;
}

/// Determines whether a node can be stopped safely.
pub mod stopping {
    pub use crate::cluster::stopping::*;
}

/// Finishes an upgrade.
pub mod upgrade {
    pub use crate::cluster::upgrade::*;
}

/// An organization's quota usage.
pub mod usage {
    pub use crate::organizations::usage::*;
}

/// Node-local status, collected from all members.
pub mod vitals {
    pub use crate::cluster::vitals::*;
}
