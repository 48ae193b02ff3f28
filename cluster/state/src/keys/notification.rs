//! Keys of notifiers and their secrets.

use super::{KeyRange, OwnedRow, audit_head, of_chain};
use crate::codec::Key;
use crate::ids::OrgId;

/// Returns the key of a [`crate::record::Notifier`] in [`crate::Space::Cluster`].
pub fn notifier(owner: Option<&OrgId>, name: &str) -> Vec<u8> {
    of_notifiers(owner).text(name).into_bytes()
}

/// Returns the range of an owner's notifiers.
pub fn notifier_range(owner: Option<&OrgId>) -> KeyRange {
    of_notifiers(owner).range()
}

/// Returns the record ID to which a notifier's secret is bound.
pub fn notifier_record(name: &str) -> String {
    format!("notifier/{name}")
}

/// Returns the key of a notifier's secret in [`crate::Space::ForwardingCredentials`].
pub fn notifier_secret(owner: Option<&OrgId>, name: &str) -> Vec<u8> {
    of_chain(owner).text(&notifier_record(name)).into_bytes()
}

fn of_notifiers(owner: Option<&OrgId>) -> Key {
    OwnedRow::Notifiers.prefix().fixed(&audit_head(owner))
}
