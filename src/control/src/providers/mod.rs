//! Identity providers of organisations and of the platform, and what they vouch for.
//!
//! ```text
//!   manage, configured ──► the stored provider: a definition as JSON, and a sealed secret
//!                                   │
//!                  cache ◄──────────┘ one checker for each revision, with the provider's keys
//!                    │
//!   sign_in: browser, command line ──► a session        proofs: token, assertion, certificate ──► an identity
//! ```
//!
//! A node remembers nothing about a sign-in that is under way (see `ticket`), so any node can finish one.

mod cache;
mod checker;
mod configured;
mod definition;
mod manage;
mod network;
mod proofs;
mod sign_in;
mod ticket;

use peat_gateway_identity as identity;
use peat_gateway_state::ids::ScopedId;

pub(super) use cache::Cache;
pub use configured::Configured;
pub use definition::{Changes, Definition, Described, Protocol, ProviderKind, UsedFor};
pub use proofs::{DeviceProviders, Proof, Vouched};
pub use sign_in::{Answer, Begun, Opened};
pub use ticket::{Destination, TICKET_LIFE_S};

use super::{Error, Kind, Service};

/// The part of the node's configuration that concerns identity providers.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Where browsers reach the gateway, without a slash at the end.
    pub public_url: String,
    /// Whether the providers of organisations may be at private addresses.
    pub allow_private: bool,
    /// Whether the API's listener asks clients for certificates.
    pub client_certificates: bool,
    /// The platform's provider from the configuration.
    pub configured: Option<Configured>,
}

impl Service {
    /// Returns the public URL of one of a provider's routes: `login`, `callback`, `logout` or `metadata`.
    pub fn provider_url(&self, route: &str, provider: &ScopedId) -> String {
        format!("{}/session/{route}/{provider}", self.settings.providers.public_url)
    }
}

impl From<identity::Error> for Error {
    fn from(error: identity::Error) -> Self {
        match error {
            identity::Error::Refused(why) => refused(why),
            identity::Error::Unavailable(why) => {
                Self::new(Kind::Unavailable, "provider_unavailable", why)
            }
            identity::Error::Misconfigured(why) => {
                Self::new(Kind::Conflict, "provider_misconfigured", why)
            }
        }
    }
}

fn refused(why: impl Into<String>) -> Error {
    Error::new(Kind::Unauthenticated, "proof_refused", why)
}

fn no_provider(name: &str) -> Error {
    Error::not_found("identity provider", name)
}
