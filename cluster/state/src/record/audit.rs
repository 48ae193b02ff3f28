//! The audit log: one hash chain per organisation, one for the cluster.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::command::Actor;
use crate::ids::Hash32;

/// What was decided or done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum AuditAction {
    /// The cluster was initialised.
    #[n(0)]
    InitializeCluster,
    /// A node became leader and claimed its epoch.
    #[n(1)]
    ClaimEpoch,
    /// An organisation was created.
    #[n(2)]
    CreateOrganization,
    /// An organisation was changed.
    #[n(3)]
    UpdateOrganization,
    /// An organisation was deleted with all it held.
    #[n(4)]
    DeleteOrganization,
    /// A formation was created with its genesis.
    #[n(5)]
    CreateFormation,
    /// A formation was changed, suspended or resumed.
    #[n(6)]
    UpdateFormation,
    /// A formation was deleted.
    #[n(7)]
    DeleteFormation,
    /// A sink was created.
    #[n(8)]
    CreateSink,
    /// A sink was changed.
    #[n(9)]
    UpdateSink,
    /// A sink was deleted.
    #[n(10)]
    DeleteSink,
    /// A cluster setting was changed.
    #[n(11)]
    UpdateSettings,
    /// Requests were refused before they became commands; counted per source and minute.
    #[n(12)]
    Refused,
    /// The cluster's version was raised.
    #[n(13)]
    RaiseVersion,
    /// A mesh node's key was certified.
    #[n(14)]
    IssueCertificate,
    /// A certificate was replaced at its holder's wish.
    #[n(15)]
    RenewCertificate,
    /// A certificate and its key were revoked.
    #[n(16)]
    RevokeCertificate,
    /// A certificate was revoked with all that its holder had signed.
    #[n(17)]
    EjectNode,
    /// An enrolment token was made.
    #[n(18)]
    CreateToken,
    /// An enrolment token was ended.
    #[n(19)]
    RevokeToken,
    /// An enrolment token was deleted.
    #[n(21)]
    DeleteToken,
    /// A mesh node asked to be enrolled.
    #[n(22)]
    RequestEnrollment,
    /// An operator denied a mesh node's request.
    #[n(23)]
    DenyEnrollment,
    /// A node became a learner.
    #[n(24)]
    AddMember,
    /// A learner got a vote.
    #[n(25)]
    PromoteMember,
    /// A member was removed for good.
    #[n(26)]
    RemoveMember,
    /// A member has another address or name.
    #[n(27)]
    UpdateMember,
    /// A new leader finished a change of members that an earlier one began.
    #[n(28)]
    FinishMembership,
    /// Leadership was handed on.
    #[n(29)]
    TransferLeadership,
    /// The cluster was made from another one's state: by a restore or by a recovery.
    #[n(20)]
    RestoreCluster,
    /// A node said which keys it can use.
    #[n(30)]
    ReportKeys,
    /// The cluster seals with another key, or another version of it, and re-wraps what was sealed before.
    #[n(31)]
    BeginRewrap,
    /// Nothing is sealed with an older key any more.
    #[n(32)]
    FinishRewrap,
    /// What admits a node to a mesh was shown to somebody.
    #[n(33)]
    ExportCredentials,
    /// A restored cluster began to deliver and to observe meshes.
    #[n(34)]
    ReleaseCluster,
    /// Refused events were to be delivered again.
    #[n(35)]
    RedriveLetters,
    /// Refused events were given up; the target ends with the reason.
    #[n(36)]
    DiscardLetters,
    /// A sink's cursor was set; the target ends with where to.
    #[n(37)]
    SeekSink,
    /// The leader suspended a sink or switched it off; the target ends with the cause.
    #[n(38)]
    HaltSink,
}

/// One entry. `hash` = SHA-256(previous hash ‖ CBOR of all other fields).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct AuditEntry {
    /// Position in the chain, from 1, without gaps.
    #[n(0)]
    pub number: u64,
    /// Unix time in ms, stamped by the leader.
    #[n(1)]
    pub time: u64,
    /// Log index of the command.
    #[n(2)]
    pub index: u64,
    /// Who asked.
    #[n(3)]
    pub actor: Actor,
    /// What.
    #[n(4)]
    pub action: AuditAction,
    /// On what: `formation/acme/alpha`, `sink/acme/01J…`.
    #[n(5)]
    pub target: String,
    /// `done`, `decided` for a change of members (it follows), or the refusal's code.
    #[n(6)]
    pub result: String,
    /// How many refusals this entry counts; 1 for everything else.
    #[n(7)]
    pub count: u32,
    /// Hash of the entry before, zeros for the first.
    #[n(8)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub previous: Hash32,
    /// Hash of this entry.
    #[n(9)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub hash: Hash32,
}

/// The end of a chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditHead {
    /// Number of the newest entry; 0 before the first.
    #[n(0)]
    pub number: u64,
    /// Its hash.
    #[n(1)]
    pub hash: Hash32,
}

pub(crate) fn as_hex<S: serde::Serializer>(hash: &Hash32, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(hash)
}
