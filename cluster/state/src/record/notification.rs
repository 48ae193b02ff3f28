//! Webhooks that are told about problems. Since version 9. (ADR 0068)

use minicbor::{Decode, Encode};

use crate::ids::OrgId;

/// Maximum number of notifiers per organization, and for the platform.
pub const NOTIFIERS_MAX: usize = 8;
/// Maximum number of problems that a notifier tracks individually.
pub const NOTIFIED_PROBLEMS_MAX: usize = 300;

/// How a notifier's messages are encoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
#[non_exhaustive]
pub enum NotifierFormat {
    /// The gateway's own JSON.
    #[default]
    #[n(0)]
    Json,
    /// The incoming webhooks of Slack and Mattermost.
    #[n(1)]
    Slack,
}

impl NotifierFormat {
    /// Returns the name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Slack => "slack",
        }
    }
}

/// What an administrator configures. The URL is a secret, so it is encrypted with the credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct NotifierSettings {
    /// The URL's scheme, host and port.
    #[n(0)]
    pub origin: String,
    /// How messages are encoded.
    #[n(1)]
    pub format: NotifierFormat,
    /// How long a problem must last before it is sent, and be gone before its resolution is.
    #[n(2)]
    pub delay_ms: u64,
    /// If set, a heartbeat is sent after this long without a message.
    #[n(3)]
    pub heartbeat_interval_ms: Option<u64>,
    /// If set, only the problems of the devices that it matches are sent. Since cluster version 12.
    #[n(4)]
    pub selector: Option<String>,
}

/// A problem, as it was sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct NotifiedProblem {
    /// The name of its kind.
    #[n(0)]
    pub kind: String,
    /// The organization that has it; `None` for a problem of the cluster or a node.
    #[n(1)]
    pub org_id: Option<String>,
    /// The node that has it.
    #[n(2)]
    pub node: Option<String>,
    /// Distinguishes problems of the same kind.
    #[n(3)]
    pub subject: String,
    /// What is wrong and what to do.
    #[n(4)]
    pub message: String,
    /// Unix time in ms at which the leader first saw it.
    #[n(5)]
    pub since: u64,
    /// The address of the page that shows it. Since cluster version 10.
    #[n(6)]
    pub link: Option<String>,
    /// How it ended, unless it was fixed, such as `muted`. A queued problem with an ending isn't open, and only describes
    /// the resolution of an open one. Since cluster version 10.
    #[n(7)]
    pub ending: Option<String>,
}

/// One message. It is committed before it is sent, so that every leader sends the same. A heartbeat has no problems.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Notification {
    /// The log index of the command that queued it.
    #[n(0)]
    pub index: u64,
    /// Unix time in ms of that command.
    #[n(1)]
    pub at: u64,
    /// The problems that are new.
    #[n(2)]
    pub raised: Vec<NotifiedProblem>,
    /// The problems that have ended.
    #[n(3)]
    pub resolved: Vec<NotifiedProblem>,
}

/// A webhook, and what it has been told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Notifier {
    /// The owner; `None` for the platform.
    #[n(0)]
    pub org_id: Option<OrgId>,
    /// Unique for the owner.
    #[n(1)]
    pub name: String,
    /// What an administrator configured.
    #[n(2)]
    pub settings: NotifierSettings,
    /// Log index of the command that set the settings.
    #[n(3)]
    pub revision: u64,
    /// The problems that were queued as raised, and not yet as resolved.
    #[n(4)]
    pub open: Vec<NotifiedProblem>,
    /// The message that the webhook hasn't acknowledged yet.
    #[n(5)]
    pub pending: Option<Notification>,
    /// Unix time in ms of the latest acknowledgment.
    #[n(6)]
    pub delivered_at: Option<u64>,
    /// Why the last attempt failed; `None` after a success.
    #[n(7)]
    pub failure: Option<String>,
}

impl NotifiedProblem {
    /// Returns what identifies the problem for as long as it lasts.
    pub fn identity(&self) -> (Option<&str>, &str, Option<&str>, &str) {
        (self.org_id.as_deref(), &self.kind, self.node.as_deref(), &self.subject)
    }
}
