//! Keys of the rows about a formation's credentials. Those in [`crate::Space::Peer`] follow the links.

use super::{of_formation, of_organization};
use crate::ids::{AppId, OrgId, PublicKey};

/// Returns the key of a formation's [`crate::record::Rotation`].
pub fn rotation(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_formation(org, app).text("rotation").into_bytes()
}

/// Returns the key of a formation's renewal grace, in ms.
pub fn renewal_grace(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_formation(org, app).text("renewal-grace").into_bytes()
}

/// Returns the key of the node ID of a key whose certificate expired and was purged.
pub fn purged_key(org: &OrgId, app: &AppId, subject: &PublicKey) -> Vec<u8> {
    of_formation(org, app).text("purged").fixed(&subject.0).into_bytes()
}

/// Returns the record ID to which the genesis with a formation's previous secret is bound. No formation has this ID.
pub fn previous_genesis_record(app: &AppId) -> String {
    format!("{app}/previous-genesis")
}

/// Returns the key of the genesis with a formation's previous secret in [`crate::Space::Genesis`].
pub fn previous_genesis(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_organization(org).text(&previous_genesis_record(app)).into_bytes()
}
