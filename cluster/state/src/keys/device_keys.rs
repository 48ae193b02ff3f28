//! Keys of the rows that link a device's keys. They are in [`crate::Space::Peer`], and sort after
//! [`super::peer_range`].

use super::{KeyRange, kinds};
use crate::ids::{AppId, OrgId, PublicKey};

/// Returns the key of a device's [`crate::record::FormerKeys`].
pub(crate) fn former_keys(org: &OrgId, app: &AppId, current: &PublicKey) -> Vec<u8> {
    kinds::FORMER_KEYS.in_formation(org, app).fixed(&current.0).into_bytes()
}

/// Returns the range of a formation's [`former_keys`] rows.
pub(crate) fn former_keys_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::FORMER_KEYS.in_formation(org, app).range()
}

/// Returns the key of the row that has the current key of a former one.
pub(crate) fn current_key(org: &OrgId, app: &AppId, former: &PublicKey) -> Vec<u8> {
    kinds::CURRENT_KEY.in_formation(org, app).fixed(&former.0).into_bytes()
}
