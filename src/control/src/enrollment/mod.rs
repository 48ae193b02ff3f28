//! Enrollment: how devices join a mesh, and how operators control admission.
//!
//! ```text
//!   device ── key, node ID, proof, token? ──► admission ── allowed? (local view) ────────► sign ──► propose
//!                                                │ pending approval                                 │
//!                                                ▼                                                  ▼
//!                                             request ◄── approve, deny ── operator          `apply` decides
//! ```
//!
//! Both HTTP and the mesh protocol pass an [`Applicant`]. Checks before the proposal keep rejections out of the
//! log, and `apply` repeats the checks that concurrent requests could invalidate.
//!
//! * [`admission`]: handles a device's request.
//! * [`requests`]: approval and denial by operators.
//! * [`certificates`]: the inventory, renewal and revocation.
//! * [`adoption`], [`unsigned`]: devices of the single-node gateway.
//! * [`returning`]: devices whose certificate has expired.
//! * [`rotated`]: who gets a formation's new secret.
//! * [`relearning`]: what a restored cluster recovers from the mesh.
//! * [`tokens`]: enrollment tokens and their format.
//! * [`authority`]: signing with a formation's genesis.
//! * [`proof`]: proof of possession of a device's key.
//! * [`provider_credentials`]: credentials from identity providers.
//! * [`rules`], [`rule_set`]: the admission rules that apply to those credentials.
//! * [`attempts`]: rate limits on rejected requests.

pub mod admission;
pub mod adoption;
mod applicant;
mod attempts;
pub mod attestation;
mod authority;
pub mod certificates;
mod gateway_certificate;
pub mod inbox;
pub mod proof;
mod relearning;
pub mod requests;
mod returning;
mod rotated;
mod rule_set;
pub mod rules;
pub mod tokens;
pub mod unsigned;
mod validity;
mod ways_back;

use std::sync::Arc;

pub use admission::{Admission, Enrolled};
pub use applicant::{Applicant, Evidence, ProviderCredentials};
use attempts::EnrollmentLimiter;
pub(super) use authority::{Authority, BACKDATED_MS};
pub use gateway_certificate::GatewayCertificates;
pub(super) use rule_set::RuleSetCache;

use peat_gateway_api_types::invisible_chars::is_invisible;
use peat_gateway_mesh::certificate as wire;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::record::Tier;

use crate::Error;
use crate::cpu_pool::CpuPool;
use crate::formation_ref::FormationRef;
use crate::providers::Providers;
use crate::store::Store;

/// Handles the requests of devices: enrollment and renewal.
#[derive(Clone)]
pub struct Enrollment {
    store: Store,
    authority: Authority,
    providers: Providers,
    rule_sets: Arc<RuleSetCache>,
    cpu_pool: CpuPool,
    limiter: Arc<EnrollmentLimiter>,
}

impl Enrollment {
    pub(crate) fn new(
        store: Store,
        authority: Authority,
        providers: Providers,
        rule_sets: Arc<RuleSetCache>,
        cpu_pool: CpuPool,
    ) -> Self {
        Self { store, authority, providers, rule_sets, cpu_pool, limiter: Arc::default() }
    }
}

fn node_id(text: &str) -> Result<MeshNodeId, Error> {
    MeshNodeId::parse(text)
        .map_err(|invalid| Error::field("invalid_node_id", "/node_id", invalid.to_string()))
}

/// Validates the name of a key that is being certified for the first time. Operators must be able to
/// distinguish it from other names.
fn check_new_name(node: &MeshNodeId) -> Result<(), Error> {
    let Some(hidden) = node.as_str().chars().find(|character| is_invisible(*character)) else {
        return Ok(());
    };
    let why =
        format!("node_id contains an invisible character (U+{:04X}): remove it", u32::from(hidden));
    Err(Error::field("invalid_node_id", "/node_id", why))
}

/// Validates a node ID that an operator has chosen for a device that may not exist yet.
pub(crate) fn new_node_id(text: &str) -> Result<MeshNodeId, Error> {
    let node = node_id(text)?;
    check_new_name(&node)?;
    Ok(node)
}

fn tier_on_wire(tier: Tier) -> wire::Tier {
    match tier {
        Tier::Enterprise => wire::Tier::Enterprise,
        Tier::Regional => wire::Tier::Regional,
        Tier::Tactical => wire::Tier::Tactical,
        Tier::Edge => wire::Tier::Edge,
    }
}

/// Converts a tier of the mesh protocol into the state's type.
pub fn tier_from_wire(tier: wire::Tier) -> Tier {
    match tier {
        wire::Tier::Enterprise => Tier::Enterprise,
        wire::Tier::Regional => Tier::Regional,
        wire::Tier::Tactical => Tier::Tactical,
        wire::Tier::Edge => Tier::Edge,
    }
}
