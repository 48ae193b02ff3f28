//! Reads of notifiers.

use super::{record, records};
use crate::ids::OrgId;
use crate::keys::{self, OwnedRow};
use crate::record::{Notifier, SealedSecret};
use crate::space::{ReadError, Reader, Space};

/// Returns one notifier of an organization, or of the platform.
pub fn notifier(
    reader: &dyn Reader,
    owner: Option<&OrgId>,
    name: &str,
) -> Result<Option<Notifier>, ReadError> {
    record(reader, Space::Cluster, &keys::notifier(owner, name))
}

/// Returns the notifiers of an organization, or of the platform, ordered by name.
pub fn notifiers(reader: &dyn Reader, owner: Option<&OrgId>) -> Result<Vec<Notifier>, ReadError> {
    records(reader, Space::Cluster, &keys::notifier_range(owner), usize::MAX)
}

/// Returns every owner's notifiers.
pub fn all_notifiers(reader: &dyn Reader) -> Result<Vec<Notifier>, ReadError> {
    records(reader, Space::Cluster, &OwnedRow::Notifiers.range(), usize::MAX)
}

/// Returns a notifier's encrypted URL and credentials.
pub fn notifier_secret(
    reader: &dyn Reader,
    owner: Option<&OrgId>,
    name: &str,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::ForwardingCredentials, &keys::notifier_secret(owner, name))
}
