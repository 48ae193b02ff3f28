//! Hidden wrappers that keep code written against earlier releases compiling. Don't use them in new code.

use minicbor::Decode;

use crate::codec;
use crate::ids::ScopedId;
use crate::record::Grant;

/// Calls [`codec::decode_exact`], and returns its error as text.
#[doc(hidden)]
pub fn decode<'b, T: Decode<'b, ()>>(bytes: &'b [u8]) -> Result<T, String> {
    codec::decode_exact(bytes).map_err(|error| error.to_string())
}

impl Grant {
    /// Calls [`Grant::validate`], and returns its error as text.
    #[doc(hidden)]
    pub fn check(&self, provider: Option<&ScopedId>, name: &str) -> Result<(), String> {
        self.validate(provider, name).map_err(|error| error.to_string())
    }
}
