//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::tile_url::tile_archive_path;

/// Parses the durations that people type, and spells them out.
pub mod duration {
    pub use crate::duration::*;
}
