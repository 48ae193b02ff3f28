//! Authentication and authorization: identifies a request's caller and decides what the caller may do.
//!
//! ```text
//!   cookie, API token, IdP credential ─► identify ─► Caller: a name and grants
//!                                                          │
//!   operation ─► authorize(caller, operation, resource) ◄──┘── the permission table
//! ```
//!
//! Grants are read from the state on every request, so revoking a role or session takes effect immediately.

mod admin_tokens;
pub mod api_tokens;
mod approvals;
mod credential;
mod freshness;
mod identify;
mod listing;
pub(crate) mod membership;
pub mod roles;
pub mod scim;
mod secret;
pub mod sessions;
pub(crate) mod standing;
#[cfg(test)]
mod tests;
mod usage;

use std::sync::Arc;

pub use crate::service::{
    Caller, HeldGrant, Named, Resource, SignedIn, authorize, unauthenticated,
};
pub use admin_tokens::Tokens;
pub use approvals::Approvals;
pub use credential::Credential;
pub use listing::Listing;
pub use peat_gateway_state::operation::Operation;
pub use secret::{Purpose, Secret};
pub use standing::{Revalidation, TokenStanding};
use usage::Usage;
pub use usage::use_is_due;

use crate::store::Store;

/// Resolves credentials to callers, and records their use.
#[derive(Clone)]
pub struct Authenticator {
    store: Store,
    usage: Arc<Usage>,
    revalidation: Revalidation,
}

impl Authenticator {
    pub(crate) fn new(store: Store, revalidation: Revalidation) -> Self {
        Self { store, usage: Arc::default(), revalidation }
    }
}
