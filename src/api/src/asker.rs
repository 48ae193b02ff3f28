//! The result of authentication, which the layers attach to a request for its handler.

use peat_gateway_control::Caller;

/// A request's caller, and the request's id in logs.
#[derive(Clone, Debug)]
pub(super) struct Asker {
    pub(super) caller: Caller,
    /// The client's address without port; empty where it is unknown.
    pub(super) source: String,
    pub(super) request_id: String,
}

impl Asker {
    /// Returns the anonymous caller of a request that passed no authentication layer.
    pub(super) fn nobody() -> Self {
        Self { caller: Caller::Anonymous, source: String::new(), request_id: String::new() }
    }
}
