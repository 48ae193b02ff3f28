//! The results of checking a provider.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Starts the text of a warning, so that clients that know only `ok` and `text` show it as one too.
const WARNING: &str = "warning: ";

/// One result of checking a provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ProviderFinding)]
pub struct Finding {
    /// Whether this check passed.
    pub ok: bool,
    /// What the check found and, if it failed, what to do. The text of a warning, which doesn't fail the check,
    /// starts with `warning: `.
    pub text: String,
}

impl Finding {
    /// Reports a passed check.
    pub fn passed(text: impl Into<String>) -> Self {
        Self { ok: true, text: text.into() }
    }

    /// Reports something that works now but will cause problems later, or for some users.
    pub fn warning(text: impl Into<String>) -> Self {
        Self::passed(format!("{WARNING}{}", text.into()))
    }

    /// Returns the text without its prefix if this is a warning.
    pub fn as_warning(&self) -> Option<&str> {
        self.text.strip_prefix(WARNING).filter(|_| self.ok)
    }

    /// Reports a failed check.
    pub fn failed(text: impl Into<String>) -> Self {
        Self { ok: false, text: text.into() }
    }
}
