//! The organisations and the formation that loads write to.

use peat_gateway_state::ids::OrgId;

/// The formation of each producer's organisation.
pub const FORMATION: &str = "field";

/// Returns the id of a producer's organisation.
pub fn producer(number: usize) -> OrgId {
    OrgId::from_trusted(format!("producer-{number}"))
}
