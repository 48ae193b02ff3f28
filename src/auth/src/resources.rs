//! Wires this crate's resources together.

use std::sync::Arc;

use peat_gateway_keys::Keyring;

use crate::access::api_tokens::ApiTokens;
use crate::access::roles::Roles;
use crate::access::scim::Scim;
use crate::access::sessions::Sessions;
use crate::access::{Approvals, Authenticator};
use crate::cpu_pool::CpuPool;
use crate::providers::{Providers, Settings, SignIn};
use crate::rejections::RejectionLog;
use crate::store::Store;

/// A node's use cases for access and identity.
#[non_exhaustive]
pub struct AuthResources {
    /// Resolves credentials to callers, and records their use.
    pub authenticator: Authenticator,
    /// Creates, lists and revokes sessions.
    pub sessions: Sessions,
    /// Manages API tokens.
    pub api_tokens: ApiTokens,
    /// Manages and serves the SCIM endpoints of identity providers.
    pub scim: Scim,
    /// Manages role bindings and checks access.
    pub roles: Roles,
    /// Manages the two-person rule and its approvals.
    pub approvals: Approvals,
    /// Manages identity providers and verifies their credentials.
    pub providers: Providers,
    /// Signs people in through identity providers.
    pub sign_in: SignIn,
    /// Records rejected requests in the audit log.
    pub rejections: RejectionLog,
}

impl AuthResources {
    /// Gives each resource the state that it needs.
    pub fn new(store: &Store, keyring: &Keyring, settings: Settings, cpu_pool: &CpuPool) -> Self {
        let authenticator = Authenticator::new(store.clone(), settings.revalidation);
        let public_url = settings.public_url.clone();
        let sessions = Sessions::new(store.clone(), authenticator.clone());
        let providers = Providers::new(
            store.clone(),
            keyring.clone(),
            Arc::new(settings),
            authenticator.clone(),
            cpu_pool.clone(),
        );
        Self {
            api_tokens: ApiTokens::new(store.clone(), authenticator.clone()),
            scim: Scim::new(store.clone(), authenticator.clone(), public_url),
            roles: Roles::new(store.clone()),
            approvals: Approvals::new(store.clone()),
            sign_in: SignIn::new(store.clone(), providers.clone(), sessions.clone()),
            rejections: RejectionLog::new(store.clone()),
            authenticator,
            sessions,
            providers,
        }
    }
}
