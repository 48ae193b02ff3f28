//! Keys of the rows that keep an erasure, an expiry or a rotation from being undone.

use super::{KeyRange, kinds};
use crate::codec::take_text;
use crate::ids::{AppId, DocumentKey, OrgId, PublicKey};

/// Returns the key of an [`crate::record::ErasedDocument`] in [`crate::Space::Cluster`].
pub(crate) fn erased_document(org: &OrgId, app: &AppId, document: &DocumentKey) -> Vec<u8> {
    kinds::ERASED_DOCUMENT.in_formation(org, app).text(document.as_str()).into_bytes()
}

/// Splits a key of [`erased_document`]; `None` if it is malformed.
pub(crate) fn erased_document_of(key: &[u8]) -> Option<(OrgId, AppId, DocumentKey)> {
    let rest = take_text(key)?.1;
    super::formation_of(rest)
        .zip(super::document_key(rest))
        .map(|((org, app), key)| (org, app, key))
}

/// Returns the key of a formation's [`crate::record::Uptime`] in [`crate::Space::Peer`].
pub(crate) fn uptime(org: &OrgId, app: &AppId) -> Vec<u8> {
    kinds::UPTIME.in_formation(org, app).into_bytes()
}

/// Returns the key in [`crate::Space::Peer`] of the secret generation that an unconfirmed key is known to be entitled to.
pub(crate) fn unconfirmed(org: &OrgId, app: &AppId, subject: &PublicKey) -> Vec<u8> {
    kinds::UNCONFIRMED_KEY.in_formation(org, app).fixed(&subject.0).into_bytes()
}

/// Returns the range of a formation's [`unconfirmed`] rows.
pub(crate) fn unconfirmed_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::UNCONFIRMED_KEY.in_formation(org, app).range()
}

/// Returns the range of a formation's [`erased_document`] rows.
pub(crate) fn erased_document_range(org: &OrgId, app: &AppId) -> KeyRange {
    kinds::ERASED_DOCUMENT.in_formation(org, app).range()
}

/// Returns the range of an organization's [`erased_document`] rows.
pub(crate) fn erased_documents_of(org: &OrgId) -> KeyRange {
    kinds::ERASED_DOCUMENT.prefix(&[org.as_str()]).range()
}
