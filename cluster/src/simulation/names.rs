//! The names that clients, operators and the leader's work share.

use peat_gateway_state::Actor;
use peat_gateway_state::ids::OrgId;

/// The organisation whose display name is a register.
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
