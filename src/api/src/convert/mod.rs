//! Validates requests and builds responses, wherever that needs more than the replicated state's types.
//!
//! The API types are in [`peat_gateway_api_types`], which clients share and which therefore can't depend on the
//! server's crates. These are functions because the orphan rule forbids `From` between two other crates' types.
//! Nothing here depends on HTTP.

pub(crate) mod api_tokens;
pub(crate) mod applicant;
pub(crate) mod approvals;
pub(crate) mod audit;
pub(crate) mod certificates;
pub(crate) mod cluster;
pub(crate) mod dead_letters;
pub(crate) mod delivery;
pub(crate) mod enrollment;
pub(crate) mod formations;
pub(crate) mod grants;
pub(crate) mod health;
pub(crate) mod journal;
pub(crate) mod keys;
pub(crate) mod members;
pub(crate) mod presence;
pub(crate) mod providers;
pub(crate) mod roles;
pub(crate) mod rules;
pub(crate) mod sessions;
pub(crate) mod simulation;
pub(crate) mod sinks;
pub(crate) mod token_exchange;
pub(crate) mod tokens;
pub(crate) mod upgrade;
