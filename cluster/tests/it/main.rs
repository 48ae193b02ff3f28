//! Tests with several real nodes in one process, on loopback. They share one binary, because each additional
//! binary would compile and link the same code again.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod addresses;
mod admission;
mod backup;
mod membership;
mod nodes;
mod rollback;
mod stop;
mod support;
mod versions;
