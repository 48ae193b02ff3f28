//! Runs real processes on isolated networks and disks, and provides the mechanisms for injecting faults.
//!
//! ```text
//!   n1 … n5   gateway nodes ─┐
//!   c1        clients        ├── one TAP device each ──► switch: delay, loss, partitions; sees every frame
//!   m1        mesh nodes     │
//!   s1        sink servers  ─┘
//! ```
//!
//! Each host in the diagram is a network namespace. These namespaces, the mounts and the processes all live
//! inside the harness's namespaces, so the kernel cleans up no matter how the harness exits.

pub mod api;
pub mod audit;
pub mod cgroup;
pub mod cluster;
pub mod command;
pub mod destinations;
pub mod disk;
pub(crate) mod event_stream;
pub mod files;
pub mod isolation;
pub mod mesh;
pub(crate) mod names;
pub mod nats;
pub mod network;
pub mod node;
pub mod recorder;
pub mod retry;
pub mod secrets;
pub mod switch;
pub mod system;
pub mod webhook;
