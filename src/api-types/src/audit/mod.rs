//! The audit log outside the cluster: its formats and its verification. `service::audit` forwards entries.
//!
//! ```text
//!   chain ──► entry (JSON) ─┬─► API answers
//!                           ├─► export: JSON lines, CSV ──┐
//!                           └─► forward: a sink's client ─┴─► verify, offline
//! ```

pub mod entry;
pub mod export;
pub mod verify;
