//! Names that earlier releases exported. They are hidden from the documentation, and new code must not use them.
//!
//! Each module of aliases is re-exported by the module that it is named after.

pub(crate) mod root {
    pub use crate::PeerErrors as Troubles;
}
