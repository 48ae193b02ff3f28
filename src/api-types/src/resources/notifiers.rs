//! API types for open problems, and for the webhooks that are told about them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{Credentials, SecretText};

/// A current problem of an organization, the cluster or a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct OpenProblem {
    /// The organization's ID; empty for a problem of the platform.
    pub org_id: String,
    /// The formation's ID, if the problem is a formation's.
    pub app_id: Option<String>,
    /// The name of the node, if the problem is a node's.
    #[serde(default)]
    pub node: Option<String>,
    /// The problem's stable name, such as `silent_devices`, `sinks` or `node_down`. More may be added.
    pub kind: String,
    /// Distinguishes the problems of one kind that an organization or a node has.
    pub subject: String,
    /// What is wrong and what to do.
    pub message: String,
    /// A headline.
    #[serde(default)]
    pub title: String,
    /// What is wrong.
    #[serde(default)]
    pub cause: String,
    /// What to do.
    #[serde(default)]
    pub remedy: String,
    /// The path of the page in the admin UI that shows it.
    #[serde(default)]
    pub link: String,
    /// When it began, in Unix ms. If the state doesn't record that, when the node first saw it.
    #[serde(default)]
    pub since: u64,
    /// Whether data is being missed or delayed indefinitely, or the cluster has lost redundancy.
    #[serde(default)]
    pub critical: bool,
}

/// The settings of a webhook that is told about problems.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NotifierBody {
    /// The `http` or `https` URL, which is stored as a secret. If it is omitted, an existing notifier keeps its URL and
    /// its credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub url: Option<SecretText>,
    /// The credentials, as for a webhook sink. Requires `url` or `keep_credentials`. Without a `signing_secret`, the
    /// notifier keeps its own, or one is generated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// The names of the stored credentials to keep. The others are replaced by `credentials` or removed, except for
    /// `signing_secret`. Credentials that the destination receives can't be kept if its
    /// address, its transport security or `ca` changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_credentials: Option<Vec<String>>,
    /// `json` (the default), or `slack` for the incoming webhooks of Slack and Mattermost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// How many ms a problem must last before it is sent, and be gone before its resolution is. It is also the minimum
    /// time between two messages about problems. Default: 30,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    /// Sends a heartbeat after this many ms without a message; at least 1000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat_interval_ms: Option<u64>,
    /// Sends only the problems of the devices that match this selector, such as `team = "harbor"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
}

redacted_debug!(NotifierBody { format, delay_ms, heartbeat_interval_ms, selector });

/// A webhook that is told about problems.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NotifierView {
    /// The notifier's name.
    pub name: String,
    /// The scheme, host and port of its URL. The rest is secret.
    pub origin: String,
    /// `json` or `slack`.
    pub format: String,
    /// How many ms a problem must last before it is sent, and be gone before its resolution is.
    pub delay_ms: u64,
    /// A heartbeat is sent after this many ms without a message.
    pub heartbeat_interval_ms: Option<u64>,
    /// Only the problems of the devices that match this selector are sent. Omitted if all problems are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The number of problems that are announced and not yet resolved.
    pub open_problems: u64,
    /// Unix time in ms at which the webhook last acknowledged a message.
    pub delivered_at: Option<u64>,
    /// Why the last attempt failed; null after a success.
    pub failure: Option<String>,
    /// The notifier's revision, for `If-Match`.
    pub revision: u64,
    /// The signing secret that the gateway generated. Returned only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub signing_secret: Option<SecretText>,
}

/// The result of sending a test message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NotifierTest {
    /// Why the webhook didn't acknowledge the message; null if it did.
    pub failure: Option<String>,
}
