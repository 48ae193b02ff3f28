//! Keys of the rows that link a device's keys. They are in [`crate::Space::Peer`], and sort after
//! [`super::peer_range`].

use super::{KeyRange, of_formation};
use crate::ids::{AppId, OrgId, PublicKey};

/// Returns the key of a device's [`crate::internal::FormerKeys`].
pub(crate) fn former_keys(org: &OrgId, app: &AppId, current: &PublicKey) -> Vec<u8> {
    of_formation(org, app).text("predecessors").fixed(&current.0).into_bytes()
}

/// Returns the range of a formation's [`former_keys`] rows.
pub(crate) fn former_keys_range(org: &OrgId, app: &AppId) -> KeyRange {
    of_formation(org, app).text("predecessors").range()
}

/// Returns the key of the row that has the current key of a former one.
pub(crate) fn current_key(org: &OrgId, app: &AppId, former: &PublicKey) -> Vec<u8> {
    of_formation(org, app).text("successor").fixed(&former.0).into_bytes()
}
