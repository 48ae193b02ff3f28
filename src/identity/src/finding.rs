//! The results of checking a provider.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One result of checking a provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ProviderFinding)]
pub struct Finding {
    /// Whether this check passed.
    pub ok: bool,
    /// What the check found and, if it failed, what to do.
    pub text: String,
}

impl Finding {
    /// Reports a passed check.
    pub fn passed(text: impl Into<String>) -> Self {
        Self { ok: true, text: text.into() }
    }

    /// Reports a failed check.
    pub fn failed(text: impl Into<String>) -> Self {
        Self { ok: false, text: text.into() }
    }
}
