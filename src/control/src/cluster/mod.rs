//! The cluster as operators manage it: its members, settings, status and upgrades.

mod clock;
pub(crate) mod members;
mod security;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod stopping;
pub(crate) mod timekeeper;
pub(crate) mod upgrade;
pub(crate) mod vitals;

pub use peat_gateway_service::internal::cluster::*;
