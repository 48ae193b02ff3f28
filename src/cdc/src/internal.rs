//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::erasures::{DeliveryHistory, Erased, Reach, due_erasures};
pub use crate::outbox::{Message, Outbox};
pub use crate::preflight::check_sink;
pub use crate::recent::{RecentError, recent_events};
pub use crate::retry::retry_delay;
pub use crate::snapshot::document as snapshot;
pub use crate::startup::run_within;
pub use crate::warnings::{gap_warnings, sink_warnings};
