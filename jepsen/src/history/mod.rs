//! The history of a run: all events, in the order in which the harness observed them.
//!
//! ```text
//!   {"index":12,"time":481220417,"type":"invoke","process":"client-3","f":"write","value":{…}}
//!   {"index":15,"time":483007102,"type":"ok","process":"client-3","f":"write","value":{…,"log":371}}
//! ```
//!
//! As in Jepsen, an operation is an `invoke` followed by one of three completions from the same process:
//! `ok` (it took effect), `fail` (it didn't) or `info` (unknown; it may still take effect). The history holds
//! everything that the checkers need, so another build can recheck a stored history.

mod destinations;
mod edn;
pub(crate) mod lifecycle;
mod observed;
mod pairs;
pub(crate) mod streams;
mod versions;

use std::io::{BufRead, Write};
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

pub use destinations::{DocumentSeen, Images, RepairSeen, TableSeen};
pub use edn::edn;
pub use lifecycle::{OperationDone, SubjectSeen};
pub use observed::{
    AuditEntry, AuditPage, CanaryScan, CompletenessSeen, ContentSeen, CursorSeen, Delivery,
    Enrollment, EntitySeen, FaultSeen, MemberSeen, ProcessSeen, Written,
};
pub use pairs::{Operation, Outcome, operations};
pub use streams::{JournalMessage, PathSeen, WatchMessage};
pub use versions::{RelayedSeen, VersionShown, VersionsWritten};

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The event's 0-based position in the history.
    pub index: u64,
    /// Nanoseconds since the run began.
    pub time: u64,
    /// Whether this is an invocation, or which kind of completion.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The client or watcher that recorded the event.
    pub process: String,
    /// The operation or observation, with its values.
    #[serde(flatten)]
    pub what: Payload,
}

/// Whether an event is an invocation, or which kind of completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation was invoked.
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation had no effect, and never will.
    Fail,
    /// The outcome is unknown. Observations are also `info`.
    Info,
}

/// What an event is about.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "kebab-case")]
pub enum Payload {
    /// Creates a register.
    Create(Change),
    /// Overwrites a register's value.
    Write(Change),
    /// Overwrites a register's value if its revision is unchanged since the read.
    Cas(Change),
    /// Deletes a register.
    Delete(Change),
    /// A linearizable read.
    Read(Seen),
    /// A read that may be stale, but must be correct for its index.
    StaleRead(Seen),
    /// A tenant or one of its records was created or read, or the tenant was deleted.
    Entity(EntitySeen),
    /// A device requested enrollment.
    Enroll(Enrollment),
    /// A sink received an event.
    Delivery(Delivery),
    /// An event that a destination held just before a rollback.
    BeforeRollback(Delivery),
    /// The destination of the sink with this name is about to be rolled back.
    Rollback(String),
    /// A sink's status listed a new repair.
    Repair(RepairSeen),
    /// A document in the API at the end.
    Document(DocumentSeen),
    /// The documents that a destination holds at the end.
    Table(TableSeen),
    /// A sink's cursor, as reported by the gateway.
    Cursor(CursorSeen),
    /// What a mesh node wrote into one document.
    Written(Written),
    /// A latest-only document at the end, on its device and in the API.
    Content(ContentSeen),
    /// A member's status, as reported by a node.
    Member(MemberSeen),
    /// Entries of an audit chain.
    Audit(AuditPage),
    /// The result of a scan for secrets.
    Canary(CanaryScan),
    /// A gateway process exited, or logged a message that must never appear.
    Process(ProcessSeen),
    /// A fault was installed, skipped or removed.
    Fault(FaultSeen),
    /// The run entered a new phase.
    Phase(String),
    /// Any kind of event that was added since.
    #[serde(untagged)]
    Extension(Extension),
}

/// The kinds of events that [`Payload`] has no variant for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Extension {
    /// A formation's status.
    Completeness(CompletenessSeen),
    /// Every version of a latest-only document.
    Versions(VersionsWritten),
    /// A document that has traveled through relays.
    Relayed(RelayedSeen),
    /// An operator has responded to an incident.
    Done(OperationDone),
    /// What has become of the subject of such a response.
    Subject(SubjectSeen),
    /// How available the cluster was during a lasting fault.
    #[non_exhaustive]
    Availability {
        /// The fault's name.
        fault: String,
        /// The longest time for which a node of the connected majority acknowledged no write.
        write_gap_ms: u64,
        /// The longest time for which any node was ready but acknowledged no write.
        ready_gap_ms: u64,
        /// The longest time for which no change reached the webhook.
        delivery_gap_ms: u64,
        /// Whether the leader kept its quorum, and lost only the devices or the sinks.
        needs_transfer: bool,
    },
    /// A client received a message of `/watch`.
    Watch(WatchMessage),
    /// A client received a message of the journal stream.
    Journal(JournalMessage),
}

/// A change to a register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The name of the register that is changed.
    pub key: String,
    /// The register's new value; each value is written only once. `None` deletes the register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// For `cas`: the value that the client expects in the register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// For `cas`: the revision that the client expects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_revision: Option<u64>,
    /// The request ID, which also appears in the audit log.
    pub request: String,
    /// The log index at which the change happened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<u64>,
    /// The error, if the operation didn't succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A read of a register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The name of the register that is read.
    pub key: String,
    /// The value that was read. `None` in an `ok` event means that the register doesn't exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The log index of the register's last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The log index that the response reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<u64>,
    /// The error, if the operation didn't succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Names of phases.
pub mod phase {
    /// Clients are running, with no faults yet.
    pub const WARM_UP: &str = "warm-up";
    /// Faults are being installed and removed.
    pub const CHAOS: &str = "chaos";
    /// All faults are healed; the cluster must make progress from here on.
    pub const HEALED: &str = "healed";
    /// Writers have stopped; sinks must receive the remaining events.
    pub const DRAIN: &str = "drain";
    /// All events were delivered, and all nodes have the same state.
    pub const DRAINED: &str = "drained";
    /// The cluster didn't recover in time.
    pub const STUCK: &str = "stuck";
    /// The suite itself failed, and the run was aborted.
    pub const ABORTED: &str = "broken off";
}

/// Reads a history.
///
/// # Errors
/// The file can't be read, or a line isn't an event. A torn last line, left by an interrupted run, is ignored.
pub fn read(path: &Path) -> Result<Vec<Event>> {
    let file = std::fs::File::open(path).with_context(|| format!("open {}", path.display()))?;
    let mut events = Vec::new();
    let mut lines = std::io::BufReader::new(file).lines().enumerate().peekable();
    while let Some((number, line)) = lines.next() {
        let line = line.with_context(|| format!("read {}", path.display()))?;
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        match serde_json::from_str(&line) {
            Ok(event) => events.push(event),
            Err(_) if lines.peek().is_none() => break,
            Err(error) => {
                let position = format!("{}, line {}", path.display(), number + 1);
                return Err(error).context(position);
            }
        }
    }
    Ok(events)
}

/// Writes a history as EDN: one map per line.
///
/// # Errors
/// The file can't be written.
pub fn write_edn(events: &[Event], path: &Path) -> Result<()> {
    let file = std::fs::File::create(path).with_context(|| format!("create {}", path.display()))?;
    let mut out = std::io::BufWriter::new(file);
    for line in edn(events) {
        writeln!(out, "{line}")?;
    }
    Ok(out.flush()?)
}
