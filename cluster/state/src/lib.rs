//! The replicated state of a gateway cluster, and the only code that may change it.
//!
//! ```text
//!   Envelope (CBOR bytes) ──decode──► Command ──apply──► Outcome      to the caller
//!                                        │
//!   Reader (rows at the last index) ─────┤
//!                                        ▼
//!                                     Overlay ──► row changes + state hash   to the store
//! ```
//!
//! This crate is deterministic: it uses no clock, randomness, environment, hash-ordered collections,
//! threads or runtime. The time comes from the log entry, stamped by the leader. IDs, nonces and encrypted
//! secrets come from the command. Two nodes that apply the same entries hold identical bytes.
//!
//! * [`ids`]: identifier types, and validation rules for user-chosen IDs.
//! * [`space`]: the table of key spaces, and the [`space::Reader`] that the store implements.
//! * [`keys`]: the only module that constructs row keys, and the declaration of each kind of row.
//! * [`record`]: the stored values.
//! * [`command`]: the closed set of commands.
//! * `version_gates`: the cluster version that enables each feature.
//! * `description`: what each command does and needs, from which the guards derive.
//! * [`outcome`]: the result of a command: success with a value, or rejection with a reason.
//! * [`rejection`]: the message IDs of rejections, and their texts.
//! * [`mod@apply`]: the state transition function.
//! * [`audit`]: hash chaining of audit log entries.
//! * [`query`]: typed reads, used by `apply` and by all readers of a view.
#![forbid(unsafe_code)]

pub mod apply;
pub mod audit;
pub mod audit_text;
pub mod codec;
pub mod command;
pub mod description;
pub mod hash;
pub mod ids;
pub mod keys;
mod memory_rows;
pub mod operation;
pub mod outcome;
pub mod query;
pub mod record;
pub mod rejection;
mod snapshot_error;
pub mod space;
pub mod version_gates;

pub use apply::{Applied, EntryPosition, apply};
pub use command::{Actor, Command, Envelope};
pub use memory_rows::MemoryRows;
pub use outcome::{Outcome, Rejection, RejectionKind};
pub use snapshot_error::SnapshotError;
pub use space::{Family, ReadError, Reader, Space};

/// The latest version of commands and records that this build supports. It supports all earlier ones too.
///
/// A command newer than the cluster version is never proposed, and the cluster version never exceeds the
/// lowest member's. A data directory from a newer cluster is rejected at startup. See [`command::version`].
pub const VERSION: u16 = 12;
