//! Names that earlier releases exported. New code should use their replacements.

use crate::Finding;
use crate::oidc::Settings;
use crate::rules::{Condition, RuleCondition};

impl Settings {
    /// Replaced by [`Settings::normalize`].
    #[doc(hidden)]
    pub fn tidy(&mut self) -> Result<(), (&'static str, String)> {
        self.normalize().map_err(|error| (error.field(), error.to_string()))
    }
}

impl RuleCondition {
    /// Replaced by [`RuleCondition::compile`].
    #[doc(hidden)]
    pub fn checked(&self) -> Result<Condition, String> {
        self.compile().map_err(|error| error.to_string())
    }
}

pub(crate) mod rules {
    pub use crate::rules::RuleCondition as Written;
}

#[doc(hidden)]
impl Finding {
    pub fn good(text: impl Into<String>) -> Self {
        Self::passed(text)
    }

    pub fn bad(text: impl Into<String>) -> Self {
        Self::failed(text)
    }
}
