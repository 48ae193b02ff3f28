//! Authentication: turns a credential into a caller, and manages the roles, tokens and providers behind that.
//!
//! ```text
//!   credential ──► providers, access ──► Call ──► a use case
//!                          │                          │
//!                          └───────── denied ─────────┴──► rejections ──► audit log
//! ```
//!
//! This crate knows nothing about delivery or enrollment. Its use cases and those of `peat-gateway-control` build on [`service`].

pub mod access;
pub mod providers;
pub mod rejections;
pub mod resources;
pub mod retention;
pub mod service;

use access::Caller;
use service::cluster::Snapshot;
use service::formation_ref::{self, existing_organization, org_id};
#[cfg(test)]
use service::memory;
use service::store::{self, seal_domain, unexpected};
use service::{Call, Error, Kind, Page, Reply, cpu_pool};
