//! Who may administer a node without having a role.

use peat_gateway_control::access::Tokens;

/// The callers that are allowed in addition to users and API tokens that have roles.
#[derive(Clone, Debug)]
pub enum Access {
    /// Holders of one of these tokens.
    Tokens(Tokens),
    /// Processes on this machine. Requires a loopback address, a loopback `Host` (so that a web page can't
    /// gain access through a name that resolves to loopback), no foreign `Origin`, and no proxy.
    Loopback,
    /// Everyone. For isolated test networks only.
    Open,
}
