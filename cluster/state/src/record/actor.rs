//! The caller of a command, which both log entries and audit entries store.

use minicbor::{Decode, Encode};
use serde::Serialize;

/// The caller that issued a command, as shown in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Actor {
    /// `admin`, `loopback`, `node:<id>`, or a name with its provider in brackets.
    #[n(0)]
    pub principal: String,
    /// The client's address without port; empty for nodes.
    #[n(1)]
    pub source: String,
    /// The request's `x-request-id`; empty for leader-only commands.
    #[n(2)]
    pub request_id: String,
    /// How a user signed in, or the type of credential a device presented. Only set since [`crate::version_gates::IDENTITY_FROM`].
    #[n(3)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}
