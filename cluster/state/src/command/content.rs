//! Commands about how a formation's documents end, and how they are read.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, DocumentKey, OrgId, SinkId};
use crate::record::erased::ErasureTerms;
use crate::record::{CollectionPolicy, Decoding, DocumentAction, SealedSecret};

/// Replaces a formation's collection policies. Rejected with: `formation_not_found`, `revision_mismatch`,
/// `invalid_settings`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SetPolicies {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// The revision of the policies that the client has seen.
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// The new policies, in order.
    #[n(3)]
    pub policies: Vec<CollectionPolicy>,
    /// Switches Peat's defaults on or off. Requires version 12.
    #[n(4)]
    pub peat_defaults: Option<bool>,
}

impl SetPolicies {
    /// Creates the command.
    pub fn new(
        formation: (OrgId, AppId),
        expected_revision: Option<u64>,
        policies: Vec<CollectionPolicy>,
    ) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, expected_revision, policies, peat_defaults: None }
    }
}

/// Requests an action on one document. Rejected with: `formation_not_found`, `document_not_found`, `not_found`,
/// `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ChangeDocument {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// The document's key.
    #[n(2)]
    pub document: DocumentKey,
    /// What to do.
    #[n(3)]
    pub action: DocumentAction,
    /// Only for an erasure. Requires cluster version 10.
    #[n(4)]
    pub terms: Option<ErasureTerms>,
}

impl ChangeDocument {
    /// Creates the command.
    pub fn new(formation: (OrgId, AppId), document: DocumentKey, action: DocumentAction) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, document, action, terms: None }
    }
}

/// Removes the content of erased documents from the next part of an organization's journal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ContinueErasure {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the journal.
    #[n(1)]
    pub org_id: OrgId,
}

impl ContinueErasure {
    /// Creates the command.
    pub fn new(fence: Fence, org_id: OrgId) -> Self {
        Self { fence, org_id }
    }
}

/// Stores or removes the key with which a formation's devices encrypt their documents. Rejected with:
/// `formation_not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SetApplicationKey {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// The encrypted key.
    #[n(2)]
    pub key: Option<SealedSecret>,
}

impl SetApplicationKey {
    /// Creates the command.
    pub fn new(formation: (OrgId, AppId), key: Option<SealedSecret>) -> Self {
        let (org_id, app_id) = formation;
        Self { org_id, app_id, key }
    }
}

/// Sets which encoded content a sink receives as JSON. Rejected with: `sink_not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SetSinkDecoding {
    /// The organization that owns the sink.
    #[n(0)]
    pub org_id: OrgId,
    /// The sink's ID.
    #[n(1)]
    pub sink_id: SinkId,
    /// The new setting.
    #[n(2)]
    pub decoding: Decoding,
}

impl SetSinkDecoding {
    /// Creates the command.
    pub fn new(org_id: OrgId, sink_id: SinkId, decoding: Decoding) -> Self {
        Self { org_id, sink_id, decoding }
    }
}

/// Deletes the oldest versions of these documents that their policies no longer keep.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct TrimPastVersions {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The organization that owns the formation.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(2)]
    pub app_id: AppId,
    /// The documents, in the order in which they are trimmed.
    #[n(3)]
    pub documents: Vec<DocumentKey>,
    /// Also deletes the versions that were superseded before this Unix time in ms, if the organization's size limit covers
    /// them. Requires cluster version 10.
    #[n(4)]
    pub before: Option<u64>,
}

impl TrimPastVersions {
    /// Creates the command.
    pub fn new(fence: Fence, formation: (OrgId, AppId), documents: Vec<DocumentKey>) -> Self {
        let (org_id, app_id) = formation;
        Self { fence, org_id, app_id, documents, before: None }
    }
}
