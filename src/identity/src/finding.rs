//! What the check of a provider reports.

use serde::Serialize;
use utoipa::ToSchema;

/// One result of checking a provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ProviderFinding)]
pub struct Finding {
    /// Whether this check passed.
    pub ok: bool,
    /// What was found, and what to do about a fault.
    pub text: String,
}

impl Finding {
    /// Reports something that works.
    pub fn good(text: impl Into<String>) -> Self {
        Self { ok: true, text: text.into() }
    }

    /// Reports a fault.
    pub fn bad(text: impl Into<String>) -> Self {
        Self { ok: false, text: text.into() }
    }
}
