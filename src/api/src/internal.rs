//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::tile_archive::check_tile_archive;
