//! Identity providers of organizations and the platform, and verification of their credentials.
//!
//! ```text
//!   manage, configured ──► the stored provider: a JSON definition and an encrypted secret
//!                                   │
//!                  cache ◄──────────┘ one verifier per revision, with the provider's keys
//!                    │
//!   sign_in: browser, command line ──► a session        proofs: token, assertion, certificate ──► an identity
//! ```
//!
//! Nodes keep no state for a sign-in in progress (see `ticket`), so any node can complete one.

mod cache;
mod configured;
mod credentials;
mod definition;
mod manage;
mod network;
mod sign_in;
mod ticket;
mod verifier;

use peat_gateway_identity as identity;
use peat_gateway_state::ids::ScopedId;

pub(super) use cache::Cache;
pub use configured::Configured;
pub use credentials::{DeviceProviders, Proof, Vouched};
pub use definition::{Changes, Definition, Described, Protocol, ProviderKind, UsedFor};
pub use sign_in::{Answer, Begun, Opened};
pub use ticket::{Destination, TICKET_LIFE_S};

use super::{Error, Kind, Service};

/// The part of the node's configuration that concerns identity providers.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The URL at which browsers reach the gateway, without a trailing slash.
    pub public_url: String,
    /// Whether organizations' providers may use private addresses.
    pub allow_private: bool,
    /// Whether the API listener requests client certificates.
    pub client_certificates: bool,
    /// The platform provider defined in the configuration.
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
