//! The audit log: one hash chain per organisation, one for the cluster.

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::command::Actor;
use crate::ids::{AppId, Hash32, MeshNodeId, OrgId};

/// What was decided or done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize)]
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
    /// A certificate was revoked with all certificates that its holder had signed.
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
    /// An admission rule was added.
    #[n(64)]
    CreateRule,
    /// An admission rule got other terms.
    #[n(65)]
    ReplaceRule,
    /// An admission rule was deleted.
    #[n(66)]
    DeleteRule,
    /// A mesh node asked to be enrolled.
    #[n(22)]
    RequestEnrollment,
    /// An operator denied a mesh node's request.
    #[n(23)]
    DenyEnrollment,
    /// An operator took a denial back.
    #[n(80)]
    ReopenEnrollment,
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
    /// The cluster seals with another key or key version, and re-wraps the existing secrets.
    #[n(31)]
    BeginRewrap,
    /// Nothing is sealed with an older key any more.
    #[n(32)]
    FinishRewrap,
    /// A mesh's credentials were exported.
    #[n(33)]
    ExportCredentials,
    /// A document's content or history was read.
    #[n(72)]
    ReadDocument,
    /// The journal was read or followed.
    #[n(73)]
    ReadJournal,
    /// A dead letter's event was read.
    #[n(74)]
    ReadLetter,
    /// A test event was sent to a destination.
    #[n(75)]
    TestSink,
    /// An audit chain was exported.
    #[n(76)]
    ExportAudit,
    /// The chain was signed; the details are a [`super::Checkpoint`].
    #[n(77)]
    Checkpoint,
    /// The forwarding of an audit chain was set or ended.
    #[n(78)]
    ChangeForwarding,
    /// A job was started or cancelled.
    #[n(79)]
    ChangeJob,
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
    /// An identity provider was added.
    #[n(40)]
    CreateProvider,
    /// An identity provider was changed.
    #[n(41)]
    UpdateProvider,
    /// An identity provider was deleted with its bindings and sessions.
    #[n(42)]
    DeleteProvider,
    /// A person or group was given a role.
    #[n(43)]
    GrantRole,
    /// A role was taken from a person or group.
    #[n(44)]
    WithdrawRole,
    /// An API token was made.
    #[n(45)]
    CreateApiToken,
    /// An API token got a new secret.
    #[n(46)]
    RotateApiToken,
    /// An API token was deleted.
    #[n(47)]
    DeleteApiToken,
    /// A session began.
    #[n(48)]
    SignIn,
    /// Sessions were ended.
    #[n(49)]
    SignOut,
    /// The two-person rule was switched on or off.
    #[n(50)]
    SetTwoPersonRule,
    /// A second person's approval was requested.
    #[n(51)]
    RequestApproval,
    /// A second person consented to an act.
    #[n(52)]
    Approve,
    /// A request for consent was withdrawn or denied.
    #[n(53)]
    DeleteApproval,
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
    /// The caller that the entry is attributed to.
    #[n(3)]
    pub actor: Actor,
    /// What was done.
    #[n(4)]
    pub action: AuditAction,
    /// The resource that the action was aimed at: `formation/acme/alpha`, `sink/acme/01J…`.
    #[n(5)]
    pub target: String,
    /// `done`, `decided` for a change of members (it follows), or the refusal's code.
    #[n(6)]
    pub result: String,
    /// How many refusals or reads this entry counts; 1 for everything else.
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
    /// What changed and why. Written from cluster version 7 on; never an empty list.
    #[n(10)]
    pub details: Option<Vec<AuditDetail>>,
}

impl AuditEntry {
    /// Returns the value of the detail with this name.
    pub fn detail(&self, name: &str) -> Option<&str> {
        let found = self.details.iter().flatten().find(|detail| detail.name == name);
        found.map(|detail| detail.value.as_str())
    }
}

/// One fact in an entry, such as a reason or a field that changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize)]
pub struct AuditDetail {
    /// The name of the fact or field.
    #[n(0)]
    pub name: String,
    /// The value after the request; empty where there is none.
    #[n(1)]
    pub value: String,
    /// The value before the request, if the request changed the field.
    #[n(2)]
    pub before: Option<String>,
}

impl AuditDetail {
    /// Builds a fact that has no former value.
    pub fn new(name: &str, value: impl ToString) -> Self {
        Self { name: name.to_owned(), value: value.to_string(), before: None }
    }
}

/// Names an entry that must be found without a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditMark<'m> {
    /// The chain's newest checkpoint.
    Checkpoint,
    /// The entry that last set a formation's enrolment policy.
    Policy(&'m AppId),
    /// The entry that last admitted a device.
    Admission(&'m AppId, &'m MeshNodeId),
    /// The last entry of the named chain that the owner's forwarding is done with.
    Forwarded(Option<&'m OrgId>),
}

/// The end of a chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditHead {
    /// Number of the newest entry; 0 before the first.
    #[n(0)]
    pub number: u64,
    /// The hash of the last entry, which the next entry chains to.
    #[n(1)]
    pub hash: Hash32,
}

pub(crate) fn as_hex<S: serde::Serializer>(hash: &Hash32, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(hash)
}
