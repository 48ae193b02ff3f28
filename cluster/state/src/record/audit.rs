//! The audit log: one hash chain per organization, one for the cluster.

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::PersonId;
use super::actor::Actor;
use crate::ids::{AppId, Hash32, MeshNodeId, OrgId};

/// The action that an audit entry records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum AuditAction {
    /// The cluster was initialized.
    #[n(0)]
    InitializeCluster,
    /// A node became leader and claimed its epoch.
    #[n(1)]
    ClaimEpoch,
    /// An organization was created.
    #[n(2)]
    CreateOrganization,
    /// An organization was changed.
    #[n(3)]
    UpdateOrganization,
    /// An organization was deleted with all its resources.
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
    /// Requests were rejected before they became commands; aggregated per source and minute.
    #[n(12)]
    #[serde(rename = "refused")]
    Rejected,
    /// The cluster's version was raised.
    #[n(13)]
    RaiseVersion,
    /// A mesh node's key was certified.
    #[n(14)]
    IssueCertificate,
    /// A certificate was renewed at its holder's request.
    #[n(15)]
    RenewCertificate,
    /// A certificate and its key were revoked.
    #[n(16)]
    RevokeCertificate,
    /// A certificate was revoked with all certificates that its holder had signed.
    #[n(17)]
    EjectNode,
    /// An enrollment token was created.
    #[n(18)]
    CreateToken,
    /// An enrollment token was revoked.
    #[n(19)]
    RevokeToken,
    /// An enrollment token was deleted.
    #[n(21)]
    DeleteToken,
    /// An admission rule was added.
    #[n(64)]
    CreateRule,
    /// An admission rule's definition was replaced.
    #[n(65)]
    ReplaceRule,
    /// An admission rule was deleted.
    #[n(66)]
    DeleteRule,
    /// A mesh node requested enrollment.
    #[n(22)]
    RequestEnrollment,
    /// An operator denied a mesh node's request.
    #[n(23)]
    DenyEnrollment,
    /// An operator reverted a denial.
    #[n(80)]
    ReopenEnrollment,
    /// A node became a learner.
    #[n(24)]
    AddMember,
    /// A learner was promoted to voter.
    #[n(25)]
    PromoteMember,
    /// A member was permanently removed.
    #[n(26)]
    RemoveMember,
    /// A member's address or name was updated.
    #[n(27)]
    UpdateMember,
    /// A new leader completed a membership change that a previous leader started.
    #[n(28)]
    FinishMembership,
    /// Leadership was transferred.
    #[n(29)]
    TransferLeadership,
    /// The cluster was created from another cluster's state, by a restore or a recovery.
    #[n(20)]
    RestoreCluster,
    /// A node reported which keys it can use.
    #[n(30)]
    ReportKeys,
    /// The cluster switched to another encryption key or key version and started rewrapping its secrets.
    #[n(31)]
    BeginRewrap,
    /// No secret is encrypted with an older key anymore.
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
    #[serde(rename = "read_letter")]
    ReadDeadLetter,
    /// A test event was sent to a destination.
    #[n(75)]
    TestSink,
    /// An audit chain was exported.
    #[n(76)]
    ExportAudit,
    /// The chain was signed; the details are a [`super::Checkpoint`].
    #[n(77)]
    Checkpoint,
    /// Forwarding of an audit chain was configured or disabled.
    #[n(78)]
    ChangeForwarding,
    /// A job was started or canceled.
    #[n(79)]
    ChangeJob,
    /// A restored cluster began to deliver and to observe meshes.
    #[n(34)]
    ReleaseCluster,
    /// Rejected events were scheduled for redelivery.
    #[n(35)]
    #[serde(rename = "redrive_letters")]
    RedriveDeadLetters,
    /// Rejected events were discarded; the target ends with the reason.
    #[n(36)]
    #[serde(rename = "discard_letters")]
    DiscardDeadLetters,
    /// A sink's cursor was moved; the target ends with the new position.
    #[n(37)]
    SeekSink,
    /// The leader suspended or disabled a sink; the target ends with the cause.
    #[n(38)]
    HaltSink,
    /// The leader rewound a sink because its destination lost data; the target ends with the reason.
    #[n(81)]
    RepairSink,
    /// Audit entries of the single-node gateway were imported. They precede this entry.
    #[n(170)]
    ImportAudit,
    /// The single-node gateway decided an enrollment. The entry has the original time.
    #[n(171)]
    ImportedEnrollment,
    /// The full state was saved. Used only in searches: the entry is stored as [`Self::Rejected`] with the result
    /// `done`, which every cluster version supports.
    #[n(82)]
    SaveSnapshot,
    /// An identity provider was added.
    #[n(40)]
    CreateProvider,
    /// An identity provider was changed.
    #[n(41)]
    UpdateProvider,
    /// An identity provider was deleted with its bindings and sessions.
    #[n(42)]
    DeleteProvider,
    /// A role was granted to a user or group.
    #[n(43)]
    GrantRole,
    /// A role was revoked from a user or group.
    #[n(44)]
    WithdrawRole,
    /// An API token was created.
    #[n(45)]
    CreateApiToken,
    /// An API token's secret was rotated.
    #[n(46)]
    RotateApiToken,
    /// An API token was deleted.
    #[n(47)]
    DeleteApiToken,
    /// A session was created.
    #[n(48)]
    SignIn,
    /// Sessions were revoked.
    #[n(49)]
    SignOut,
    /// The two-person rule was enabled or disabled.
    #[n(50)]
    SetTwoPersonRule,
    /// A second person's approval was requested.
    #[n(51)]
    RequestApproval,
    /// A second person approved an action.
    #[n(52)]
    Approve,
    /// An approval request was withdrawn or denied.
    #[n(53)]
    DeleteApproval,
    /// A person's sessions, API tokens and approvals were revoked.
    #[n(100)]
    OffboardPerson,
    /// A provider's SCIM token was issued, or its SCIM directory was deleted.
    #[n(101)]
    ChangeScim,
    /// A user or group was created or changed through SCIM.
    #[n(102)]
    Provision,
    /// A user was deactivated, or a user or group was deleted, through SCIM.
    #[n(103)]
    Deprovision,
    /// Dead letters of the NATS ingress were queued again.
    #[n(140)]
    ReplayCommands,
    /// Dead letters of the NATS ingress were discarded.
    #[n(141)]
    DiscardCommands,
    /// The sessions and cached keys of identity providers were dropped.
    #[n(142)]
    RefreshProviders,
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
    /// The action performed.
    #[n(4)]
    pub action: AuditAction,
    /// The resource that the action targeted: `formation/acme/alpha`, `sink/acme/01J…`.
    #[n(5)]
    pub target: String,
    /// `done`, `decided` for a membership change (which is made afterward), or the rejection code.
    #[n(6)]
    pub result: String,
    /// Number of rejections or reads aggregated in this entry; 1 for all other entries.
    #[n(7)]
    pub count: u32,
    /// Hash of the previous entry; zeros for the first.
    #[n(8)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub previous: Hash32,
    /// Hash of this entry.
    #[n(9)]
    #[serde(serialize_with = "crate::record::audit::as_hex")]
    pub hash: Hash32,
    /// What changed and why. Written since cluster version 7; never an empty list.
    #[n(10)]
    pub details: Option<Vec<AuditDetail>>,
}

impl AuditEntry {
    /// Returns the action that the entry is displayed and found under.
    pub fn effective_action(&self) -> AuditAction {
        match self.action {
            AuditAction::Rejected if self.result == "done" => AuditAction::SaveSnapshot,
            action => action,
        }
    }

    /// Returns the value of the detail with this name.
    pub fn detail(&self, name: &str) -> Option<&str> {
        let found = self.details.iter().flatten().find(|detail| detail.name == name);
        found.map(|detail| detail.value.as_str())
    }
}

/// One detail of an entry, such as a reason or a changed field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize)]
pub struct AuditDetail {
    /// The name of the detail or field.
    #[n(0)]
    pub name: String,
    /// The value after the request; empty if there is none.
    #[n(1)]
    pub value: String,
    /// The value before the request, if the request changed the field.
    #[n(2)]
    pub before: Option<String>,
}

impl AuditDetail {
    /// The name of the detail that identifies a person regardless of display name. Since cluster version 8.
    pub const ACTOR_ID: &'static str = "actor_id";

    /// Builds the detail that identifies the person who acted.
    pub fn actor_id(person: &PersonId) -> Self {
        Self::new(Self::ACTOR_ID, person)
    }

    /// Builds a detail with no previous value.
    pub fn new(name: &str, value: impl ToString) -> Self {
        Self { name: name.to_owned(), value: value.to_string(), before: None }
    }
}

/// A pointer to an entry that must be found without a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditMark<'m> {
    /// The chain's newest checkpoint.
    Checkpoint,
    /// The entry that last set a formation's enrollment policy.
    Policy(&'m AppId),
    /// The entry that last admitted a device.
    Admission(&'m AppId, &'m MeshNodeId),
    /// The last entry of the given chain that the owner's audit forwarding has processed.
    Forwarded(Option<&'m OrgId>),
}

/// The head of a chain.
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
