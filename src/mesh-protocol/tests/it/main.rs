//! Tests the mesh protocol against recorded vectors, and simulated devices over real QUIC. These tests share
//! one binary, because each additional one would compile and link the same code again.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod admission;
mod certificates;
mod devices;
mod handshake;
mod hostile_input;
mod link;
mod nodes;
mod released;
mod support;
mod vectors;
