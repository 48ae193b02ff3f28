//! Authentication and authorisation: finds a request's caller, and decides what the caller may do.
//!
//! ```text
//!   cookie, API token, provider's proof ─► identify ─► Caller: a name and grants
//!                                                         │
//!   use case ─► authorize(caller, operation, resource) ◄──┘── the table of operations
//! ```
//!
//! Grants are read from the state for each request, so a withdrawn role or an ended session counts at once.

mod admin_tokens;
pub mod api_tokens;
mod approvals;
mod caller;
mod identify;
mod listing;
mod operations;
pub mod roles;
mod secret;
pub mod sessions;
mod usage;

pub use admin_tokens::Tokens;
pub use caller::{
    Caller, Credential, HeldGrant, Named, Resource, SignedIn, authorize, unauthenticated,
};
pub use listing::Listing;
pub use operations::Operation;
pub use secret::{Purpose, Secret};
pub(super) use usage::Usage;
pub use usage::use_is_due;
