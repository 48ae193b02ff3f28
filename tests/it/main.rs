//! End-to-end tests on loopback: real processes, a real broker, and real devices over real QUIC.
//!
//! There is one file per behavior. `cargo-nextest` runs tests concurrently, each in its own process, so a test
//! must reserve every port that its servers bind. Under `cargo test`, heavy scenarios are serialized by
//! [`support::exclusive`]. `docs/contributing/testing.md` lists which servers are real.

#![expect(unreachable_pub, reason = "`pub` marks the support items that scenarios use")]
#![expect(clippy::print_stdout, reason = "seeds and progress belong in the test output")]

mod access;
mod acknowledgement;
#[cfg(feature = "oidc")]
mod admission;
mod api_tls;
#[cfg(feature = "webhook")]
mod as_code;
mod audit;
mod backup;
mod backup_pages;
mod backup_schedule;
mod bad_input;
mod bench;
mod certificates;
mod ci_scripts;
#[cfg(feature = "oidc")]
mod client;
mod client_example;
mod clock_jumps;
mod command_line;
mod compat;
mod completeness;
mod content;
mod crash_delivery;
mod cryptography;
mod defaults;
mod delivery;
mod dev_command;
mod durability;
mod enrollment;
mod enrollment_import;
mod fips;
mod formation_limits;
mod group_commit;
#[cfg(feature = "webhook")]
mod guards;
mod history;
mod house;
mod idle;
#[cfg(all(feature = "nats", feature = "oidc", feature = "webhook"))]
mod import;
#[cfg(feature = "nats")]
mod ingress;
mod init_secrets;
#[cfg(feature = "vault")]
mod join;
mod key_providers;
mod key_rotation;
mod links;
mod manual;
mod membership;
mod memory;
mod memory_limit;
mod mesh_enrollment;
mod migration;
mod monitoring;
mod netns;
mod one_box;
mod operations;
mod other_cluster;
mod overload;
mod overview;
mod packaging;
mod peat_node;
mod prepare;
mod process_environment;
mod recovery;
mod released_cli;
mod released_peers;
mod repair_rollout;
mod reverse_proxies;
mod rotation;
mod secrets;
mod shared_port;
#[cfg(feature = "oidc")]
mod sign_in;
mod single_node;
mod stateful_set;
mod stop;
mod storage_faults;
mod support;
mod tools;
mod traces;
mod upgrade;
#[cfg(feature = "vault")]
mod vault_login;
