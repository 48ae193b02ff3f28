//! Names and signatures that earlier releases exported. They keep existing code compiling, and the workspace
//! doesn't use them.

use crate::secret::{Secret, SecretError};

impl Secret {
    /// Calls [`Secret::parse`] and returns the error as text.
    #[doc(hidden)]
    pub fn saved(text: &str) -> Result<Self, &'static str> {
        Self::parse(text).map_err(SecretError::as_str)
    }
}
