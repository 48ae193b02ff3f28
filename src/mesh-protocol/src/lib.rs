//! The Peat mesh wire protocol, and a mesh node to test against.
//!
//! ```text
//!   genesis ──► certificate ──► bundle (whom to trust)         enrollment · admission (how to get one)
//!      │
//!      └──► formation secret ──► identity (endpoint ids)       formation_key (who is a member)
//!                                          │                            │
//!                                       endpoint ── QUIC, one handshake per connection
//!                                          │
//!                                        link ── frames in, frames out
//!                                          │
//!                     frame · batch · tombstone · negentropy      (bytes, no IO)
//!                                          │
//!                              json · patches                     (Automerge values for people)
//! ```
//!
//! The codecs are total: no input causes a panic, or an allocation above a small multiple of the
//! received bytes. [`node`] is the other side: it behaves as published mesh nodes do, their pacing
//! included, so that tests and `peat-gateway mesh-node` have a real counterpart.

pub mod admission;
pub mod announcement;
pub mod batch;
pub mod bundle;
pub mod certificate;
mod clock;
mod conflicts;
pub mod credentials;
mod derive;
pub mod dialect;
pub mod endpoint;
pub mod enrollment;
pub mod formation_key;
pub mod frame;
pub mod genesis;
pub mod guess;
pub mod handshake;
pub mod identity;
pub mod json;
pub mod link;
mod link_error;
pub mod negentropy;
pub mod node;
pub mod patches;
mod places;
pub mod policy;
mod reader;
pub mod tombstone;
pub mod value_wrapper;
