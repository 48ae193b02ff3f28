//! Reads a formation's settings. Since cluster version 10.

use std::collections::BTreeMap;

use super::record;
use crate::ids::{AppId, OrgId};
use crate::keys;
use crate::space::{ReadError, Reader, Space};

/// Returns the settings that don't have their defaults: each name with its value as JSON.
///
/// # Errors
/// The state can't be read.
pub fn formation_settings(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
) -> Result<BTreeMap<String, String>, ReadError> {
    Ok(record(reader, Space::Peer, &keys::formation_settings(org, app))?.unwrap_or_default())
}
