//! Runs a cluster of gateway processes on one machine. The demo, the benchmarks, the integration tests and the chaos
//! suite all start their nodes with it.
//!
//! ```text
//!   ports ─► Member ─► Plan ── environment ─► Command ─► Process: start, signal, exit status, log
//!   certificates ───────┘
//! ```
//!
//! It knows the gateway only by its settings and its HTTP API, so that the chaos suite stays a black-box test. Callers
//! bring their own HTTP client, because each needs a different one to measure or to record requests.

pub mod certificates;
pub mod link;
mod plan;
pub mod ports;
mod process;
mod routed_link;
mod status;

pub use plan::{Environment, Member, Plan, gateway_command};
pub use process::{Process, log_tail};
pub use routed_link::routed_link;
pub use status::leader_url;
