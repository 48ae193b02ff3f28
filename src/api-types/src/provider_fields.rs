//! Fields of a provider's requests that the released types can't declare.

/// The field of a provider's update that removes its client secret. [`crate::ProviderBody`] can't gain fields, so it
/// has this one among its `settings`.
pub const REMOVE_CLIENT_SECRET: &str = "remove_client_secret";
