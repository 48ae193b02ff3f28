//! What a directory or a bucket reports about a small file beside the backups.

/// An entry of a folder at the destination of backups.
#[derive(Clone, Debug)]
pub struct SideFile {
    /// Its name in the folder.
    pub name: String,
    /// Unix time in ms of its last write, by the destination's clock.
    pub modified_at: u64,
    /// An opaque text that changes with every write.
    pub version: String,
}
