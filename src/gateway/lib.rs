//! peat-gateway: the control plane for Peat meshes.
//!
//! This package assembles the other crates into one binary. `docs/contributing/architecture.md` maps them.
//!
//! ```text
//!   api ──► control ──► cluster::Handle ──► Raft ──► state
//!                            │ (leader only)
//!                            ├── observer: journals the changes in each formation
//!                            └── cdc:      delivers the journal to sinks, commits cursors
//! ```
//!
//! * [`cli`]: the command line.
//! * [`serve`]: starts and drains one gateway node.
//! * `kubernetes`: keeps the cluster's membership in line with a StatefulSet.
//! * `otlp`: exports traces to an OpenTelemetry collector.
//! * [`measure`]: the parts of the benchmarks that need the gateway's internals.

pub mod cli;
mod kubernetes;
pub mod measure;
mod otlp;
pub mod serve;
