//! The JSON array that patches are written to.

use std::fmt::{Display, Write as _};

use peat_gateway_mesh::json::WRAPPING_KEY;

use crate::error::ApplyError;

/// A JSON array of patches with a size limit.
pub(crate) struct Output {
    text: String,
    bytes_max: usize,
}

impl Output {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { text: String::from("["), bytes_max }
    }

    pub(crate) fn finish(self) -> String {
        self.text + "]"
    }

    pub(crate) fn push(&mut self, patch: &dyn Display) -> Result<(), ApplyError> {
        let separator = if self.text.len() > 1 { "," } else { "" };
        match write!(self.text, "{separator}{patch}") {
            Ok(()) if self.text.len() < self.bytes_max => Ok(()),
            _ => Err(ApplyError::PatchesTooLarge(self.bytes_max)),
        }
    }

    /// Writes a patch about the whole content of a wrapped document.
    pub(crate) fn push_wrapped(&mut self, action: &str, content: &str) -> Result<(), ApplyError> {
        self.push(&format_args!(
            r#"{{"action":"{action}","path":[],"stored_in":"{WRAPPING_KEY}","value":{content}}}"#
        ))
    }
}
