//! Keys of the rows about a formation's credentials. Those in [`crate::Space::Peer`] follow the links.

use super::kinds;
use crate::ids::{AppId, OrgId, PublicKey};

/// Returns the key of a formation's [`crate::record::Rotation`].
pub fn rotation(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::ROTATION.in_formation(org, app).into_bytes()
}

/// Returns the key of a formation's renewal grace, in ms.
pub fn renewal_grace(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::RENEWAL_GRACE.in_formation(org, app).into_bytes()
}

/// Returns the key of the node ID of a key whose certificate expired and was purged.
pub fn purged_key(org: &OrgId, app: &AppId, subject: &PublicKey) -> Vec<u8> {
    kinds::PURGED_KEY.in_formation(org, app).fixed(&subject.0).into_bytes()
}

/// Returns the record ID to which the genesis with a formation's previous secret is bound. No formation has this ID.
pub fn previous_genesis_record(app: &AppId) -> String {
    kinds::PREVIOUS_GENESIS.record_id(app.as_str())
}

/// Returns the key of the genesis with a formation's previous secret in [`crate::Space::Genesis`].
pub fn previous_genesis(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::PREVIOUS_GENESIS.in_formation(org, app).into_bytes()
}
