//! What remains to be done after an organization or a formation was deleted. Since cluster version 10.

use minicbor::{Decode, Encode};

use crate::ids::AppId;

/// An unfinished deletion. An organization's row [`crate::keys::OwnedRow::Deletions`] lists them, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PendingDeletion {
    /// The formation; `None` if the whole organization was deleted.
    #[n(0)]
    pub app_id: Option<AppId>,
    /// While rows remain: the byte of a key space, and the last key that was removed from it, if any.
    #[n(1)]
    pub rows: Option<(u8, Vec<u8>)>,
    /// While the sinks are owed the deletions of the formation's documents: the last key that was sent, if any.
    #[n(2)]
    pub sends_after: Option<Vec<u8>>,
}
