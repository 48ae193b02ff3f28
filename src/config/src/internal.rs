//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

/// Parses the durations that people type, and spells them out.
pub mod duration {
    pub use crate::duration::*;
}
