//! API types: the JSON of requests and responses, and conversions to and from the service's types.
//!
//! All of the gateway's transports share these types, so nothing here depends on a transport. A type's
//! name and doc comments become its schema in the OpenAPI document. If a use case's result is
//! serialized directly, the type stays in [`peat_gateway_control`].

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
pub(crate) mod inbox;
pub(crate) mod jobs;
pub(crate) mod journal;
pub(crate) mod keys;
pub(crate) mod members;
pub(crate) mod organizations;
pub(crate) mod presence;
pub(crate) mod problem;
pub(crate) mod providers;
pub(crate) mod roles;
pub(crate) mod rules;
pub(crate) mod sessions;
pub(crate) mod sign_in;
pub(crate) mod simulation;
pub(crate) mod sinks;
pub(crate) mod token_exchange;
pub(crate) mod tokens;
pub(crate) mod upgrade;
pub(crate) mod vitals;
pub(crate) mod watch;
