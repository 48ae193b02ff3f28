//! The organizations and formation that benchmark loads write to.

use peat_gateway_state::ids::OrgId;

/// The formation in each producer's organization.
pub const FORMATION: &str = "field";

/// Returns the ID of a producer's organization.
pub fn producer(number: usize) -> OrgId {
    OrgId::from_trusted(format!("producer-{number}"))
}
