//! What other crates of the gateway use. It isn't part of the API, and can change in any release.

pub use crate::chunks::paced_changes_of;

/// Reads Automerge data from devices, within limits.
pub mod chunks {
    pub use crate::untrusted::patches::check_patches_size;
    pub use crate::untrusted::{
        ChunkError, announced_heads, catch_panic, changes_of, concatenated, document,
        has_few_operations, heads, long_history, small_history, stored_changes, total_bytes,
    };
}
