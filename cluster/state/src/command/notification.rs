//! Commands about the webhooks that are told about problems.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::OrgId;
use crate::record::{NotifiedProblem, NotifierSettings, SealedSecret};

/// Creates, replaces or deletes a notifier. Rejected with: `organization_not_found`, `not_found`, `quota_exceeded`,
/// `revision_mismatch`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct SetNotifier {
    /// The owner; `None` for the platform.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// The notifier's name.
    #[n(1)]
    pub name: String,
    /// The revision that the notifier must have; 0 if it must not exist.
    #[n(2)]
    pub expected_revision: Option<u64>,
    /// The settings, with the encrypted URL and credentials. `None` deletes the notifier.
    #[n(3)]
    pub settings: Option<(NotifierSettings, SealedSecret)>,
    /// Whether the URL has changed, so that the current problems are sent again.
    #[n(4)]
    pub is_redirected: bool,
}

impl SetNotifier {
    /// Creates the command.
    pub fn new(
        notifier: (Option<OrgId>, String),
        expected_revision: Option<u64>,
        settings: Option<(NotifierSettings, SealedSecret)>,
    ) -> Self {
        let (org_id, name) = notifier;
        Self { org_id, name, expected_revision, settings, is_redirected: false }
    }
}

/// Records a notifier's progress. It has no effect if the notifier has another revision by now.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct ReportNotifier {
    /// The proposing leader's term and epoch.
    #[n(0)]
    pub fence: Fence,
    /// The owner; `None` for the platform.
    #[n(1)]
    pub org_id: Option<OrgId>,
    /// The notifier's name.
    #[n(2)]
    pub name: String,
    /// The revision that the leader has read.
    #[n(3)]
    pub revision: u64,
    /// What has happened.
    #[n(4)]
    pub update: NotifierUpdate,
}

impl ReportNotifier {
    /// Creates the command.
    pub fn new(
        fence: Fence,
        notifier: (Option<OrgId>, String),
        revision: u64,
        update: NotifierUpdate,
    ) -> Self {
        let (org_id, name) = notifier;
        Self { fence, org_id, name, revision, update }
    }
}

/// The content of a [`ReportNotifier`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum NotifierUpdate {
    /// Queues the difference between the open problems and these, unless a message is pending. Without a difference,
    /// the message is a heartbeat.
    #[n(0)]
    Queue(#[n(0)] Vec<NotifiedProblem>),
    /// The webhook has acknowledged the message with this index.
    #[n(1)]
    Delivered(#[n(0)] u64),
    /// An attempt has failed.
    #[n(2)]
    Failed(#[n(0)] String),
}
