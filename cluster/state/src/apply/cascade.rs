//! Cascading deletion of a record and the rows that depend on it. Quotas bound these rows. `deletion_steps` removes the
//! documents and the journal, which can take gigabytes.

use super::overlay::Overlay;
use crate::keys::KeyRange;
use crate::space::{ReadError, Space};

/// Key spaces whose keys start with `org app`, deleted with the formation. Its mesh ID and slot are keyed
/// differently.
const OF_FORMATION: &[Space] = &[
    Space::Formation,
    Space::Genesis,
    Space::Peer,
    Space::Certificate,
    Space::CertificateSubject,
    Space::Revocation,
    Space::DelegatedCertificate,
    Space::FormationToken,
    Space::EnrollmentRequest,
    Space::EnrollmentDue,
    Space::EnrollmentCounters,
    Space::EnrollmentSource,
    Space::RevokedNode,
];

/// Key spaces whose keys start with `org`, deleted only with the organization.
const OF_ORGANIZATION: &[Space] = &[
    Space::EnrollmentToken,
    Space::EnrollmentWindow,
    Space::AuditMark,
    Space::Forwarding,
    Space::ForwardingCredentials,
    Space::Job,
    Space::HistoryUsage,
    Space::IngressQueue,
    Space::IngressLetter,
    Space::IngressHealth,
    Space::AdmissionRule,
    Space::RulesRevision,
    Space::Sink,
    Space::SinkCredentials,
    Space::Cursor,
    Space::SinkHistory,
    Space::Letter,
    Space::Provider,
    Space::ProviderSecret,
    Space::Session,
    Space::SessionSecret,
    Space::Account,
    Space::Directory,
    Space::DirectoryEntry,
    Space::DirectoryIndex,
    Space::TwoPersonRule,
];

/// Deletes a formation's rows in `range`, except its mesh ID and slot.
pub(super) fn delete_formation_rows(
    rows: &mut Overlay<'_>,
    range: &KeyRange,
) -> Result<(), ReadError> {
    delete(rows, OF_FORMATION, range)
}

/// Deletes an organization's rows in `range`, except the organization's record, counters and audit
/// chain, and the mesh IDs and slots of its formations.
pub(super) fn delete_organization_rows(
    rows: &mut Overlay<'_>,
    range: &KeyRange,
) -> Result<(), ReadError> {
    delete(rows, OF_FORMATION, range)?;
    delete(rows, OF_ORGANIZATION, range)
}

/// Deletes a sink's dead letters.
pub(super) fn delete_dead_letters(
    rows: &mut Overlay<'_>,
    range: &KeyRange,
) -> Result<(), ReadError> {
    delete(rows, &[Space::Letter, Space::LetterEvent], range)
}

fn delete(rows: &mut Overlay<'_>, spaces: &[Space], range: &KeyRange) -> Result<(), ReadError> {
    for space in spaces {
        rows.delete_range(*space, range, &|_| true)?;
    }
    Ok(())
}
