//! Real processes on networks and disks of their own, and everything that can be done to them.
//!
//! ```text
//!   n1 … n5   gateway nodes ─┐
//!   c1        clients        ├── one TAP device each ──► switch: delay, loss, cuts; sees every frame
//!   m1        mesh nodes     │
//!   s1        sinks, NATS   ─┘
//! ```
//!
//! Each place is a network namespace. The places, mounts and processes all live inside the
//! harness's namespaces, so the kernel cleans up however the harness ends.

pub mod api;
pub mod audit;
pub mod cgroup;
pub mod cluster;
pub mod command;
pub mod disk;
pub mod files;
pub mod isolation;
pub mod mesh;
pub mod nats;
pub mod network;
pub mod node;
pub mod patience;
pub mod recorder;
pub mod secrets;
pub mod switch;
pub mod system;
pub mod webhook;
