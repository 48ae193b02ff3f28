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
mod crls;
mod definition;
mod groups;
mod logout;
mod manage;
#[cfg(feature = "saml-protocol")]
mod metadata_refresh;
mod network;
mod new_session;
mod proof;
mod response;
mod revalidation;
#[cfg(feature = "saml-protocol")]
mod saml;
mod session_secret;
mod sign_in;
mod ticket;
mod verifier;

use std::sync::Arc;

use peat_gateway_host::live::Live;
use peat_gateway_identity as identity;
use peat_gateway_keys::Keyring;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::ids::ScopedId;

use cache::Cache;
pub use configured::Configured;
pub use credentials::{DeviceProviders, VerifiedIdentity};
pub use crls::ProviderCrls;
pub use definition::{Changes, Definition, Protocol, ProviderKind, StoredProvider, UsedFor};
pub use identity::probe::{Cause, Failure};
pub use proof::Proof;
pub use response::ProviderResponse;
pub use sign_in::{NewSession, PendingSignIn, SignIn};
pub use ticket::{Destination, TICKET_LIFE_S};

use super::Error;
use super::access::Authenticator;
use super::cpu_pool::CpuPool;
use super::store::Store;

/// The part of the node's configuration that concerns identity providers.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The URL at which browsers reach the gateway, without a trailing slash.
    pub public_url: Live<String>,
    /// Whether organizations' providers may use private addresses.
    pub allow_private: bool,
    /// The hosts that organizations' providers may reach.
    pub outbound: Live<Policy>,
    /// Whether the API listener requests client certificates, or a proxy forwards them.
    pub client_certificates: bool,
    /// How long sessions and API tokens last without a new confirmation from their provider.
    pub revalidation: super::access::Revalidation,
    /// The platform provider defined in the configuration.
    pub configured: Option<Configured>,
}

/// Manages identity providers and verifies their credentials.
#[derive(Clone)]
pub struct Providers {
    store: Store,
    keyring: Keyring,
    settings: Arc<Settings>,
    authenticator: Authenticator,
    #[cfg_attr(
        not(feature = "saml-protocol"),
        expect(dead_code, reason = "only SAML uses the pool")
    )]
    cpu_pool: CpuPool,
    cache: Arc<Cache>,
    crls: Arc<crls::CrlStores>,
    #[cfg(feature = "saml-protocol")]
    saml_fetches: Arc<saml::RecentFetches>,
}

impl Providers {
    pub(crate) fn new(
        store: Store,
        keyring: Keyring,
        settings: Arc<Settings>,
        authenticator: Authenticator,
        cpu_pool: CpuPool,
    ) -> Self {
        Self {
            store,
            keyring,
            cache: Arc::new(Cache::new(settings.clone())),
            settings,
            authenticator,
            cpu_pool,
            crls: Arc::default(),
            #[cfg(feature = "saml-protocol")]
            saml_fetches: Arc::default(),
        }
    }

    /// Keeps the metadata of SAML providers up to date. Runs on the leader until it is dropped.
    pub async fn refresh_metadata(self) {
        #[cfg(feature = "saml-protocol")]
        metadata_refresh::run(&self).await;
    }

    /// Returns where to redirect a browser that has signed in. A page is below the public URL's path.
    pub fn location(&self, destination: &Destination) -> String {
        let Destination::Page(page) = destination else { return destination.location() };
        let public = reqwest::Url::parse(&self.settings.public_url.get());
        format!("{}{page}", public.as_ref().map_or("", |url| url.path().trim_end_matches('/')))
    }

    /// Returns the public URL of one of a provider's routes: `login`, `callback`, `logout` or `metadata`.
    pub fn url(&self, route: &str, provider: &ScopedId) -> String {
        format!("{}/session/{route}/{provider}", self.settings.public_url.get())
    }
}

fn no_provider(name: &str) -> Error {
    Error::not_found("identity provider", name)
}
