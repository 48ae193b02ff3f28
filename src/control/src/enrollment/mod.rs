//! Enrolment: how devices become nodes of a mesh, and how operators control admission.
//!
//! ```text
//!   device ── key, node id, proof, token? ──► admission ── may it? (view of this node) ──► sign ──► propose
//!                                                │ waits for an operator                            │
//!                                                ▼                                                  ▼
//!                                             request ◄── approve, deny ── operator          `apply` decides
//! ```
//!
//! HTTP and the mesh's own protocol both pass an [`Applicant`]. Checks before the proposal keep
//! refusals out of the log, and `apply` repeats the checks that concurrent requests could
//! invalidate.
//!
//! * [`admission`]: a device asks. * [`requests`]: an operator approves or denies.
//! * [`certificates`]: the inventory, renewal, revocation. * [`tokens`]: what a token is and how it is shown.
//! * [`authority`]: signing with a formation's genesis. * [`proof`]: that a device has its key.
//! * [`vouching`]: proofs of identity providers. * [`rules`], [`rulebook`]: what such a proof gets.
//! * [`attempts`]: how often somebody may be refused.

pub mod admission;
mod applicant;
mod attempts;
mod authority;
pub mod certificates;
pub mod inbox;
mod own;
pub mod proof;
pub mod requests;
mod rulebook;
pub mod rules;
pub mod tokens;
mod validity;
pub mod vouching;

pub use admission::{Admission, Enrolled};
pub use applicant::{Applicant, Evidence, Vouching};
pub(super) use attempts::Attempts;
pub(super) use authority::Opened;
pub(super) use rulebook::Rulebooks;

use peat_gateway_api_types::invisible_chars::is_hidden;
use peat_gateway_mesh::certificate as wire;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::record::Tier;

use super::Error;
use super::place::Place;

fn node_id(text: &str) -> Result<MeshNodeId, Error> {
    MeshNodeId::parse(text)
        .map_err(|invalid| Error::field("invalid_node_id", "/node_id", invalid.to_string()))
}

/// Checks the name of a key that is certified for the first time: operators must be able to tell it from others.
fn check_new_name(node: &MeshNodeId) -> Result<(), Error> {
    let Some(hidden) = node.as_str().chars().find(|character| is_hidden(*character)) else {
        return Ok(());
    };
    let why = format!(
        "node_id holds a character that nobody sees (U+{:04X}): leave it out",
        u32::from(hidden)
    );
    Err(Error::field("invalid_node_id", "/node_id", why))
}

fn tier_on_wire(tier: Tier) -> wire::Tier {
    match tier {
        Tier::Enterprise => wire::Tier::Enterprise,
        Tier::Regional => wire::Tier::Regional,
        Tier::Tactical => wire::Tier::Tactical,
        Tier::Edge => wire::Tier::Edge,
    }
}

/// Converts a tier of the mesh protocol into the state's type.
pub fn tier_from_wire(tier: wire::Tier) -> Tier {
    match tier {
        wire::Tier::Enterprise => Tier::Enterprise,
        wire::Tier::Regional => Tier::Regional,
        wire::Tier::Tactical => Tier::Tactical,
        wire::Tier::Edge => Tier::Edge,
    }
}
