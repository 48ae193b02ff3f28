//! What a request presents to identify its caller.

use std::net::IpAddr;

use crate::service::{Named, unauthenticated};
use peat_gateway_state::record::Person;

use super::{Secret, Tokens};
use crate::Error;

/// The credential that a request presents.
#[derive(Clone, Debug)]
pub enum Credential {
    /// A secret issued by the gateway.
    Secret {
        /// The API token or the cookie value.
        secret: Secret,
        /// The client's address, for tokens that are restricted to specific networks.
        address: Option<IpAddr>,
        /// This node's admin tokens. A session opened with one of them becomes invalid when that token is
        /// replaced.
        admin_tokens: Option<Tokens>,
    },
    /// A verified credential from an identity provider.
    Person {
        /// The person that the provider authenticated.
        person: Person,
        /// Unix time in ms at which the credential expires.
        until: u64,
    },
    /// A verified access token from an identity provider.
    AccessToken {
        /// The person that the provider authenticated.
        person: Person,
        /// Unix time in ms at which the token expires.
        until: u64,
        /// Unix time in ms at which the token was issued, if the provider specifies that.
        issued_at: Option<u64>,
    },
}

impl Credential {
    /// Returns the credential with which a caller was identified. The caller of a command over NATS has none.
    pub(super) fn of(named: &Named) -> Result<&Self, Error> {
        named.credential().ok_or_else(unauthenticated)
    }
}
