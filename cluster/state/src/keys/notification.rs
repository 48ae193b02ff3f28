//! Keys of notifiers and their secrets.

use super::{KeyRange, kinds, scope};
use crate::ids::OrgId;

/// Returns the key of a [`crate::record::Notifier`] in [`crate::Space::Cluster`].
pub fn notifier(owner: Option<&OrgId>, name: &str) -> Vec<u8> {
    kinds::NOTIFIER.prefix(&[scope(owner), name]).into_bytes()
}

/// Returns the range of an owner's notifiers.
pub fn notifier_range(owner: Option<&OrgId>) -> KeyRange {
    kinds::NOTIFIER.prefix(&[scope(owner)]).range()
}

/// Returns the record ID to which a notifier's secret is bound.
pub fn notifier_record(name: &str) -> String {
    kinds::NOTIFIER_SECRET.record_id(name)
}

/// Returns the key of a notifier's secret in [`crate::Space::ForwardingCredentials`].
pub fn notifier_secret(owner: Option<&OrgId>, name: &str) -> Vec<u8> {
    kinds::NOTIFIER_SECRET.prefix(&[scope(owner), name]).into_bytes()
}
