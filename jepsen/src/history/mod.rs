//! What happened, in the order in which the harness saw it.
//!
//! ```text
//!   {"index":12,"time":481220417,"type":"invoke","process":"client-3","f":"write","value":{…}}
//!   {"index":15,"time":483007102,"type":"ok","process":"client-3","f":"write","value":{…,"log":371}}
//! ```
//!
//! As in Jepsen an operation is an `invoke` and, later, one of three completions by the same process: `ok`
//! (it happened), `fail` (it didn't), `info` (nobody knows; it may still happen). Everything that checkers
//! need is in here, so a stored history can be judged again by another build, or by other people's tools.

mod edn;
mod observed;
mod pairs;

use std::io::{BufRead, Write};
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

pub use edn::edn;
pub use observed::{
    AuditEntry, AuditPage, CanaryScan, ContentSeen, CursorSeen, Delivery, Enrollment, EntitySeen,
    FaultSeen, MemberSeen, ProcessSeen, Written,
};
pub use pairs::{Operation, Outcome, operations};

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The event's place in the history, from 0.
    pub index: u64,
    /// Nanoseconds since the run began.
    pub time: u64,
    /// Whether an operation begins, or how it ended.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The client or watcher that recorded the event.
    pub process: String,
    /// The operation or observation, with its values.
    #[serde(flatten)]
    pub what: What,
}

/// Whether an operation begins, or how it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation begins.
    Invoke,
    /// The operation took effect.
    Ok,
    /// The operation had no effect, and never will have.
    Fail,
    /// The outcome is unknown. Mere observations are `info` too.
    Info,
}

/// What an event is about.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "kebab-case")]
pub enum What {
    /// A register comes into being.
    Create(Change),
    /// A register gets another value.
    Write(Change),
    /// A register gets another value if its revision is unchanged since the read.
    Cas(Change),
    /// A register is deleted.
    Delete(Change),
    /// A linearizable read.
    Read(Seen),
    /// A read that may be old, but never wrong.
    StaleRead(Seen),
    /// A part of a tenant was made, looked for, or (the tenant itself) deleted.
    Entity(EntitySeen),
    /// A device asked to be enrolled.
    Enroll(Enrollment),
    /// A sink got an event.
    Delivery(Delivery),
    /// How far a sink has got, as the gateway says.
    Cursor(CursorSeen),
    /// What a mesh node wrote into one document.
    Written(Written),
    /// A latest-only document at the end, on its device and in the API.
    Content(ContentSeen),
    /// What a node says of a member.
    Member(MemberSeen),
    /// Entries of an audit chain.
    Audit(AuditPage),
    /// Where secrets were looked for.
    Canary(CanaryScan),
    /// A process of the product ended, or logged a message that must never appear.
    Process(ProcessSeen),
    /// A fault was installed, skipped or ended.
    Fault(FaultSeen),
    /// The run goes into another phase.
    Phase(String),
}

/// A change of a register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The name of the register that is changed.
    pub key: String,
    /// The register's new value; a value is written once ever. `None` deletes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// For `cas`: the value that the client expects in the register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// For `cas`: the revision that the client named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_revision: Option<u64>,
    /// The request's id, which the audit log repeats.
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
    /// The value that was read; `None` in an `ok`: there is no such register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The log index of the register's last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The log index that the answer reflects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<u64>,
    /// The error, if the operation didn't succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Names of phases.
pub mod phase {
    /// Clients work, no faults yet.
    pub const WARM_UP: &str = "warm-up";
    /// Faults come and go.
    pub const CHAOS: &str = "chaos";
    /// Everything is healed; from now on the cluster must make progress.
    pub const HEALED: &str = "healed";
    /// Writers have ended; sinks must get what is left.
    pub const DRAIN: &str = "drain";
    /// Everything arrived and all nodes are equal.
    pub const DRAINED: &str = "drained";
    /// The cluster wasn't well in time.
    pub const STUCK: &str = "stuck";
    /// The suite itself could not go on.
    pub const BROKEN_OFF: &str = "broken off";
}

/// Reads a history.
///
/// # Errors
/// The file can't be read, or a line isn't an event. A torn last line is that of an interrupted run.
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
                let place = format!("{}, line {}", path.display(), number + 1);
                return Err(error).context(place);
            }
        }
    }
    Ok(events)
}

/// Writes a history as Jepsen's tools read it: one map a line.
///
/// # Errors
/// The file can't be written.
pub fn write_edn(events: &[Event], path: &Path) -> Result<()> {
    let file = std::fs::File::create(path).with_context(|| format!("make {}", path.display()))?;
    let mut out = std::io::BufWriter::new(file);
    for line in edn(events) {
        writeln!(out, "{line}")?;
    }
    Ok(out.flush()?)
}
