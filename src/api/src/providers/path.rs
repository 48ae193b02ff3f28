//! The path parameters of a provider's routes.

use serde::Deserialize;

/// The provider in a path.
#[derive(Deserialize)]
pub(super) struct ProviderPath {
    pub(super) org_id: Option<String>,
    pub(super) idp_id: String,
}
