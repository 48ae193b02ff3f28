//! Keys of the rows that keep an erasure, an expiry, a rotation or the end of an access from being undone.

use super::{KeyRange, kinds, scope};
use crate::codec::take_text;
use crate::ids::{AppId, DocumentKey, OrgId, PublicKey};
use crate::record::AccessSubject;

/// Returns the key of a [`crate::record::AccessDecision`] in [`crate::Space::Cluster`].
pub(crate) fn access_decision(subject: &AccessSubject) -> Vec<u8> {
    let (id, kind, name) = match subject {
        AccessSubject::Role(id) => (id, 0, ""),
        AccessSubject::User(provider, id) => (provider, 1, id.as_str()),
        AccessSubject::Person(provider, subject) => (provider, 2, subject.as_str()),
    };
    let prefix = kinds::ACCESS_DECISION.prefix(&[scope(id.org.as_ref()), &id.id]);
    prefix.fixed(&[kind]).text(name).into_bytes()
}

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

/// Returns the formation if a key in [`crate::Space::Cluster`], or its first three components, record an erasure.
pub fn formation_of_erasure(key: &[u8]) -> Option<(OrgId, AppId)> {
    let marker = kinds::ERASED_DOCUMENT.prefix(&[]).into_bytes();
    super::formation_of(key.strip_prefix(marker.as_slice())?)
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
