//! The service layer: authorizes and validates a request, then proposes a command or reads the state.
//!
//! ```text
//!   api ──► Service ──► a resource ──► authorize ──► validate input ──► encrypt secrets
//!                           │                                                  │
//!                           │ read, with the requested consistency             ▼ write
//!                           └────────► Store ──► Cluster ◄──── propose a command; `apply` decides
//! ```
//!
//! [`Service`] only wires the [`Resources`] together. Each resource, such as [`organizations::Organizations`],
//! has private fields that hold what its use cases need: the store, the keyring if it handles secrets, its own
//! settings and caches, and any other resource that it depends on.
//!
//! This crate has the use cases for tenants, sinks and the cluster. Those for access and identity are in
//! [`peat_gateway_auth`], and are re-exported here. Both build on [`peat_gateway_auth::service`].
//!
//! Only these two crates propose client commands. The service performs the checks that `apply` can't: the
//! caller's permissions, webhook addresses and credential formats. Only `apply` enforces uniqueness, quotas
//! and revisions. Its rejections are returned as [`Error`]s with the same code.
//!
//! Every operation takes a [`Call`], the request context with the caller and the required read consistency.
//! It returns a [`Reply`], which holds the value and a log index at which the state contains it.

pub mod audit;
pub mod backups;
pub mod cluster;
pub mod devices;
pub mod documents;
pub mod enrollment;
pub mod formations;
mod genesis;
#[cfg(feature = "nats")]
pub mod ingress;
pub mod jobs;
pub mod keys;
pub mod monitoring;
pub mod organizations;
pub mod requests;
pub mod search;
mod service;
pub mod sinks;
#[cfg(test)]
mod tests;

use peat_gateway_auth::service::{cpu_pool, formation_ref, store};
use peat_gateway_state::ids::OrgId;

pub use peat_gateway_auth::access::{self, Operation};
pub use peat_gateway_auth::service::cluster::{
    Cluster, PROPOSAL_TIMEOUT, ProbeError, READ_TIMEOUT, Snapshot, SnapshotSource,
};
#[cfg(any(test, feature = "test-support"))]
pub use peat_gateway_auth::service::memory;
pub use peat_gateway_auth::service::{
    Call, Caller, Error, Kind, Page, Reply, Resource, expiry_time,
};
pub use peat_gateway_auth::{providers, rejections};
pub use rejections::RejectionCounts;
pub use service::{Resources, Service};

use formation_ref::{app_id, existing_organization, org_id};
use formations::mesh_address::MeshAddresses;
use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_keys::{Binding, SecretKind};
use store::{seal_domain, unexpected};

/// The part of the node's configuration that the service needs.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The settings for validating and testing sinks.
    pub sinks: NodeSettings,
    /// The gateway's node name in every mesh. Its endpoint ID is derived from this name.
    pub mesh_node_name: String,
    /// The addresses at which devices reach the gateway in their meshes.
    pub mesh: MeshAddresses,
    /// Network settings for identity providers, and the provider defined in the configuration.
    pub providers: providers::Settings,
}

/// Returns the binding used to encrypt a secret with this record version.
fn binding<'a>(
    seal_domain: [u8; 16],
    org: &'a OrgId,
    kind: SecretKind,
    record: &'a str,
    version: u64,
) -> Binding<'a> {
    Binding { seal_domain, org: org.as_str(), kind, record, version }
}
