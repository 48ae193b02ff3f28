//! Event payloads for `/watch` and the journal stream. An event's process is the client that received the message.

use serde::{Deserialize, Serialize};

/// A message of `/watch`. Its `id` is a log index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "message", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum WatchMessage {
    /// The first message of a connection.
    Hello {
        /// The index at which the stream starts.
        id: u64,
        /// The node that the client connected to.
        node: String,
        /// The ID that the client resumed from, unless this is its first connection.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<u64>,
    },
    /// The changes since the previous message.
    Changed {
        /// The index up to which all changes have been sent.
        id: u64,
        /// The entries that have a revision or report a deletion.
        paths: Vec<PathSeen>,
    },
    /// A message of another topic.
    Bookmark {
        /// The index up to which all changes have been sent.
        id: u64,
    },
    /// The node can't determine what changed.
    Reset {
        /// The index at which the stream continues.
        id: u64,
    },
}

/// An organization, formation or sink in a `changed` message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PathSeen {
    /// The object's path in the API.
    pub path: String,
    /// The log index of its last change; `None` if it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
}

/// A message of the journal stream. Its `id` is a sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "message", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum JournalMessage {
    /// A node has accepted a connection.
    Connected {
        /// The node that the client connected to.
        node: String,
        /// The ID that the client resumed from.
        after: u64,
    },
    /// One event.
    Event {
        /// The message's ID.
        id: u64,
        /// The sequence number in the message's data.
        sequence: u64,
        /// The event's ID.
        event: String,
        /// The change's hash.
        change: String,
    },
    /// Events were trimmed before they could be sent.
    Trimmed {
        /// The message's ID.
        id: u64,
        /// The sequence number of the last trimmed event.
        through: u64,
    },
}
