//! Names shared by clients, operators and leader tasks.

use peat_gateway_state::Actor;
use peat_gateway_state::ids::OrgId;

/// Returns the organization whose display name serves as a register.
pub(super) fn register(number: usize) -> OrgId {
    OrgId::from_trusted(format!("register-{number}"))
}

pub(super) fn actor() -> Actor {
    Actor {
        principal: "client".to_owned(),
        source: String::new(),
        request_id: String::new(),
        method: None,
    }
}
