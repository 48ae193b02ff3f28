//! Names that earlier releases exported. They are hidden from the documentation, and new code must not use them.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use crate::Keyring;

pub(crate) mod check {
    pub use crate::check::{MissingKeys as Lacking, missing_keys as lacking};
}

#[doc(hidden)]
impl Keyring {
    pub fn asks_others(&self) -> bool {
        self.has_remote_provider()
    }
}
