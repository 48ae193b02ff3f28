//! The cluster as operators manage it: its members, settings, status and upgrades.

mod clock;
pub mod members;
pub mod overrides;
mod security;
pub mod settings;
pub mod status;
pub mod stopping;
pub mod timekeeper;
pub mod upgrade;
pub mod vitals;
