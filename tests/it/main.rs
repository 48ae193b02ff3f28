//! Whole-gateway tests: real processes, a real broker, real mesh nodes over real QUIC, on loopback.
//!
//! A file per behaviour. `cargo-nextest` runs several tests at once, each in its own process, so a test must claim every
//! port that its servers bind. Under `cargo test`, heavy scenarios take turns by [`support::alone`].
//! `docs/testing.md` says which servers are real.

#![expect(unreachable_pub, reason = "one crate: `pub` says what scenarios use of the support")]
#![expect(clippy::print_stdout, reason = "seeds and progress belong into the output of a test run")]

mod access;
mod acknowledgement;
#[cfg(feature = "oidc")]
mod admission;
mod api_tls;
mod audit;
mod backup;
mod backup_pages;
mod backup_schedule;
mod bad_input;
mod bench;
mod certificates;
mod ci_scripts;
mod compat;
mod completeness;
mod delivery;
mod dev_command;
mod durability;
mod enrollment;
mod fire;
mod house;
#[cfg(feature = "vault")]
mod key_providers;
mod key_rotation;
mod membership;
mod mesh_enrollment;
mod netns;
mod overload;
mod overview;
mod peat_node;
mod published_nodes;
mod rotation;
mod secrets;
#[cfg(feature = "oidc")]
mod sign_in;
mod stateful_set;
mod stop;
mod storage_faults;
mod support;
mod surroundings;
mod tools;
mod true_content;
mod upgrade;
#[cfg(feature = "vault")]
mod vault_login;
