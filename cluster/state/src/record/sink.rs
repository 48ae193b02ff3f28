//! Sinks and how far each has got.

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::{EventKind, Halt, LastChange, LetterCount, Trouble};
use crate::ids::{AppId, DocumentKey, Epoch, OrgId, SinkId};

/// Most acknowledged ranges above the watermark that a cursor holds.
pub const CURSOR_RANGES_MAX: usize = 256;

/// Most entries in each list of a [`SinkFilter`]; more are refused with `invalid_filter`.
pub const FILTER_ENTRIES_MAX: usize = 256;
/// Most bytes of a sink's URL or subject prefix; more are refused with `invalid_sink_type`.
pub const SINK_TEXT_BYTES_MAX: usize = 2048;
/// Most bytes of the settings in [`SinkKind::Described`]; more are refused with `invalid_sink_type`.
pub const SINK_SETTINGS_BYTES_MAX: usize = 16 << 10;

/// A destination of an organisation's events.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Sink {
    /// Made by the proposing node.
    #[n(0)]
    pub sink_id: SinkId,
    /// The organisation whose events the sink gets; never another's.
    #[n(1)]
    pub org_id: OrgId,
    /// The kind of destination, with its settings.
    #[n(2)]
    pub sink_type: SinkKind,
    /// Whether events are delivered. A disabled sink doesn't hold the journal.
    #[n(3)]
    pub enabled: bool,
    /// Unix time in ms.
    #[n(4)]
    pub created_at: u64,
    /// Log index of the command that wrote this version; the `ETag`.
    #[n(5)]
    pub revision: u64,
    /// Which events; the default is all of the organisation's.
    #[n(6)]
    pub filter: SinkFilter,
    /// What happens behind an event that the destination refuses; `None` is [`DeliveryOrder::Strict`]. Since version 6.
    #[n(7)]
    pub order: Option<DeliveryOrder>,
    /// After how many failed tries an event becomes a dead letter; `None` leaves that to delivery. Since version 6.
    #[n(8)]
    pub attempts_max: Option<u32>,
    /// Why and since when the sink isn't enabled. Since version 6.
    #[n(9)]
    pub halt: Option<Halt>,
    /// The principal that wrote this revision. Since version 7.
    #[n(10)]
    pub changed: Option<LastChange>,
    /// What people call the sink; unique in its organisation. Since version 7.
    #[n(11)]
    pub name: Option<String>,
    /// Unix time in ms at which the credentials were last written. Since version 7.
    #[n(12)]
    pub credentials_set_at: Option<u64>,
    /// Whether events show the JSON inside peat-node's `value` wrapper; `None` is no. Since version 8.
    #[n(13)]
    pub unwrap_value: Option<bool>,
}

/// What happens to later events of a document of which the destination refused one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryOrder {
    /// Later events wait behind the refused event.
    #[default]
    #[n(0)]
    Strict,
    /// Later events are delivered, and so overtake the refused event.
    #[n(1)]
    Relaxed,
}

/// What kind of destination. Credentials are never here: they are sealed in a row of their own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub enum SinkKind {
    /// NDJSON files under the leader's data directory.
    #[n(0)]
    File {
        /// Directory name below the node's sink root: the rules of an org id.
        #[n(0)]
        name: String,
    },
    /// HTTP POST per event, signed as Standard Webhooks 1.0.0 says.
    #[n(1)]
    Webhook {
        /// Absolute `http` or `https` URL.
        #[n(0)]
        url: String,
    },
    /// A NATS JetStream stream; subject `{org}.{prefix}.{app}.{document}`.
    #[n(2)]
    Nats {
        /// `nats://host:port` or `tls://host:port`; empty means the node's configured server.
        #[n(0)]
        url: String,
        /// Second token of the subject: `[A-Za-z0-9_-]+` tokens joined by dots.
        #[n(1)]
        subject_prefix: String,
    },
    /// Any kind, with settings that only the gateway reads: a new kind changes no stored format. The variants above remain
    /// for the sinks that the first release understands. Since version 6.
    #[n(3)]
    Described {
        /// The kind's name in the API, such as `Kafka`.
        #[n(0)]
        kind: String,
        /// The kind's settings as the API shows them: a JSON object.
        #[n(1)]
        settings: String,
        /// The cluster version from which on every node understands these settings.
        #[n(2)]
        version: u16,
    },
}

impl SinkKind {
    /// Returns the kind's name in the API.
    pub fn name(&self) -> &str {
        match self {
            SinkKind::File { .. } => "File",
            SinkKind::Webhook { .. } => "Webhook",
            SinkKind::Nats { .. } => "Nats",
            SinkKind::Described { kind, .. } => kind,
        }
    }
}

/// Which of an organisation's events a sink gets. Empty lists match everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct SinkFilter {
    /// Only events of these formations.
    #[n(0)]
    pub app_ids: Vec<AppId>,
    /// Collections: the part of a document key before the first `:`.
    #[n(1)]
    pub collections: Vec<String>,
    /// Kinds of events; `None` for all. Since version 6.
    #[n(2)]
    pub kinds: Option<Vec<EventKind>>,
    /// Texts of which a document's key begins with one; `None` for all keys. Since version 6.
    #[n(3)]
    pub key_prefixes: Option<Vec<String>>,
}

impl SinkFilter {
    /// Whether an event of this formation, document key and kind matches.
    pub fn matches(&self, app: &AppId, document: &DocumentKey, kind: EventKind) -> bool {
        let begins = |prefix: &String| document.as_str().starts_with(prefix);
        (self.app_ids.is_empty() || self.app_ids.contains(app))
            && (self.collections.is_empty()
                || self.collections.iter().any(|c| c == document.collection()))
            && self.kinds.as_ref().is_none_or(|kinds| kinds.contains(&kind))
            && self.key_prefixes.as_ref().is_none_or(|prefixes| prefixes.iter().any(begins))
    }
}

/// Where a new sink begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum SinkStart {
    /// With the first event after its creation.
    #[n(0)]
    Now,
    /// With the oldest event that the journal still holds.
    #[n(1)]
    Earliest,
    /// The sink first gets each document's current content, then later changes. Since version 6.
    #[n(2)]
    Snapshot,
}

/// How far a sink has acknowledged. Written by the leader of `epoch`; moves backwards only when a new `round` begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Cursor {
    /// Every event up to and including this sequence is acknowledged (or doesn't match the filter).
    #[n(0)]
    pub acknowledged: u64,
    /// Acknowledged ranges above the watermark: inclusive, ascending, disjoint, at most 256.
    #[n(1)]
    pub ahead: Vec<(u64, u64)>,
    /// The epoch that wrote the cursor last.
    #[n(2)]
    pub epoch: Epoch,
    /// Unix time in ms of the last write.
    #[n(3)]
    pub updated_at: u64,
    /// The count of the sink's dead letters; `None` where there are none. Since version 6.
    #[n(4)]
    pub letters: Option<LetterCount>,
    /// The first and last sequence of the events trimmed during the sink's last halt. The sink got
    /// the documents instead of these events. Since version 6.
    #[n(5)]
    pub missed: Option<(u64, u64)>,
    /// Up to this sequence the sink gets documents as they are, instead of the journal's events. Since version 6.
    #[n(6)]
    pub by_content_through: Option<u64>,
    /// Log index of the last seek. What a worker of an earlier round still reports is dropped. Since version 6.
    #[n(7)]
    pub round: Option<u64>,
    /// Why the destination takes nothing, as the leader reported last. Since version 6.
    #[n(8)]
    pub trouble: Option<Trouble>,
}

impl Cursor {
    /// Whether the sink is catching up by content.
    pub fn is_catching_up(&self) -> bool {
        self.acknowledged < self.needs_journal_after()
    }

    /// Returns the sequence up to which the journal may be trimmed, as far as this sink is concerned.
    pub fn needs_journal_after(&self) -> u64 {
        self.acknowledged.max(self.by_content_through.unwrap_or(0))
    }

    /// Returns how many sequences up to `head` aren't acknowledged.
    pub fn lag(&self, head: u64) -> u64 {
        let ahead: u64 = self.ahead.iter().map(|(first, last)| last - first + 1).sum();
        head.saturating_sub(self.acknowledged).saturating_sub(ahead)
    }
}
