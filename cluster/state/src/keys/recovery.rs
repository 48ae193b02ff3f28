//! Keys of the rows that keep an erasure, an expiry or a rotation from being undone.

use super::{KeyRange, OwnedRow, of_formation};
use crate::codec::take_text;
use crate::ids::{AppId, DocumentKey, OrgId, PublicKey};

/// Returns the key of an [`crate::internal::ErasedDocument`] in [`crate::Space::Cluster`].
pub(crate) fn erased_document(org: &OrgId, app: &AppId, document: &DocumentKey) -> Vec<u8> {
    let texts = [org.as_str(), app.as_str(), document.as_str()];
    texts
        .into_iter()
        .fold(OwnedRow::ErasedDocuments.prefix(), |key, text| key.text(text))
        .into_bytes()
}

/// Splits a key of [`erased_document`]; `None` if it is malformed.
pub(crate) fn erased_document_of(key: &[u8]) -> Option<(OrgId, AppId, DocumentKey)> {
    let rest = take_text(key)?.1;
    super::formation_of(rest)
        .zip(super::document_key(rest))
        .map(|((org, app), key)| (org, app, key))
}

/// Returns the key of a formation's [`crate::internal::Uptime`] in [`crate::Space::Peer`].
pub(crate) fn uptime(org: &OrgId, app: &AppId) -> Vec<u8> {
    of_formation(org, app).text("uptime").into_bytes()
}

/// Returns the key in [`crate::Space::Peer`] of the secret generation that an unconfirmed key is known to be entitled to.
pub(crate) fn unconfirmed(org: &OrgId, app: &AppId, subject: &PublicKey) -> Vec<u8> {
    of_formation(org, app).text("unconfirmed").fixed(&subject.0).into_bytes()
}

/// Returns the range of a formation's [`unconfirmed`] rows.
pub(crate) fn unconfirmed_range(org: &OrgId, app: &AppId) -> KeyRange {
    of_formation(org, app).text("unconfirmed").range()
}

/// Returns the range of a formation's [`erased_document`] rows.
pub(crate) fn erased_document_range(org: &OrgId, app: &AppId) -> KeyRange {
    OwnedRow::ErasedDocuments.prefix().text(org.as_str()).text(app.as_str()).range()
}
