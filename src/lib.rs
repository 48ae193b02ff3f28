//! peat-gateway: the office of peer-to-peer Peat meshes.
//!
//! ```text
//!   api ──► service ──► cluster::Handle ──► Raft ──► state
//!                            │ (leader only)
//!                            ├── mesh: observes formations, journals what changed
//!                            └── cdc:  delivers the journal to sinks, commits cursors
//! ```
//!
//! * [`config`]: one typed configuration from flags, environment and a file.
//! * [`cli`]: the commands of the binary.
//! * [`serve`]: one gateway node: starts everything, drains everything.
//! * [`leader`]: what runs only on the leader, under its epoch.
//! * [`service`]: use cases: authorise, check, propose or read.
//! * `shapes`: the JSON of requests and answers, for any transport.
//! * [`api`]: HTTP: translates, decides nothing.
//! * [`notices`]: problems that `/health` shows.
//! * [`keys`]: sealed secrets.
//! * `http_client`: trusted authorities and proxies of HTTP clients.
//! * [`mesh`]: the observer of formations.
//! * [`cdc`]: delivery to sinks.
//! * `audit`: the audit log's export formats and offline verification.
//! * [`backup`]: snapshots that a node saves by itself.
//! * [`measure`]: the parts of the benchmarks that need the gateway's internals.

pub mod api;
mod audit;
pub mod backup;
pub mod cdc;
pub mod cli;
mod clock;
pub mod config;
mod environment;
mod exact_json;
mod exit;
mod hidden;
mod http_client;
pub mod keys;
mod kubernetes;
pub mod leader;
pub mod measure;
pub mod mesh;
pub mod notices;
mod parent;
#[cfg(test)]
#[path = "../cluster/tests/it/support/ports.rs"]
mod ports;
mod private_file;
mod secret;
pub mod serve;
pub mod service;
mod shapes;
pub mod telemetry;

use peat_gateway_cluster::causes;
