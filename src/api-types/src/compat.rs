//! Names that earlier releases exported. They are hidden from the documentation, and new code must not use them.

use crate::SinkState;

#[doc(hidden)]
impl SinkState {
    pub const fn word(self) -> &'static str {
        self.as_str()
    }
}
