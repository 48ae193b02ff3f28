//! Shared test helpers.
#![allow(unreachable_pub, reason = "one crate: `pub` says what the tests use")]

pub mod nodes;
pub mod raw;
pub mod vectors;
pub mod wait;
