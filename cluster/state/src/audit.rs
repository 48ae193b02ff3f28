//! Hash chaining of audit log entries.
//!
//! ```text
//!   entry n-1 ──hash──► entry n: previous = that hash
//!                                hash     = SHA-256(previous ‖ CBOR of the entry's other fields)
//! ```
//!
//! Changing, removing or inserting an entry changes all later hashes.
//! [`crate::query::verify_audit`] walks a chain, and an exported head proves all earlier entries.

use minicbor::Encode;

use crate::codec;
use crate::command::Actor;
use crate::hash::sha256;
use crate::ids::{Hash32, OrgId};
use crate::record::{AuditAction, AuditDetail, AuditEntry, SinkKind};

/// What an entry's hash covers, apart from the previous hash.
#[derive(Encode)]
struct Covered<'e> {
    #[n(0)]
    number: u64,
    #[n(1)]
    time: u64,
    #[n(2)]
    index: u64,
    #[n(3)]
    actor: &'e Actor,
    #[n(4)]
    action: AuditAction,
    #[n(5)]
    target: &'e str,
    #[n(6)]
    result: &'e str,
    #[n(7)]
    count: u32,
    /// An absent last field is not encoded, so entries without details keep their hashes.
    #[n(8)]
    details: Option<&'e [AuditDetail]>,
}

/// Computes the expected hash of an entry, ignoring its `hash` field.
pub fn entry_hash(entry: &AuditEntry) -> Hash32 {
    let covered = codec::encode(&Covered {
        number: entry.number,
        time: entry.time,
        index: entry.index,
        actor: &entry.actor,
        action: entry.action,
        target: &entry.target,
        result: &entry.result,
        count: entry.count,
        details: entry.details.as_deref(),
    });
    sha256([&entry.previous.0, &covered[..]])
}

/// The name of the cluster's chain. No organization can have this ID.
pub const CLUSTER_CHAIN: &str = "cluster";

/// Returns the name under which a chain is exported and signed.
pub fn chain_name(chain: Option<&OrgId>) -> &str {
    chain.map_or(CLUSTER_CHAIN, OrgId::as_str)
}

/// Returns the target used by entries that describe the chain itself.
pub fn chain_target(chain: Option<&OrgId>) -> String {
    format!("audit/{}", chain_name(chain))
}

/// Formats a sink's destination for an audit entry. URL query strings are omitted, because some endpoints
/// take their API key there and audit entries are never deleted.
pub fn destination(kind: &SinkKind) -> String {
    let without_query = |text: &str| text.split('?').next().unwrap_or_default().to_owned();
    let settings = match kind {
        SinkKind::File { name } => name.clone(),
        SinkKind::Webhook { url } => without_query(url),
        SinkKind::Nats { url, subject_prefix } => format!("{subject_prefix} {url}"),
        SinkKind::Described { settings, .. } => {
            settings.split('"').map(without_query).collect::<Vec<_>>().join("\"")
        }
    };
    format!("{} {}", kind.name(), settings.trim_end())
}
