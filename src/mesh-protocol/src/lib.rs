//! The Peat mesh wire protocol, and a simulated device to test against.
//!
//! ```text
//!   genesis ──► certificate ──► bundle (trust store)           enrollment · admission (issuance)
//!      │
//!      └──► formation secret ──► identity (endpoint IDs)       formation_key (membership)
//!                                          │                            │
//!                                       endpoint ── QUIC, one handshake per connection
//!                                          │
//!                                        link ── frames in, frames out
//!                                          │
//!                     frame · batch · tombstone · negentropy      (bytes, no IO)
//!                                          │
//!                              json · patches                     (Automerge values as JSON)
//! ```
//!
//! The codecs are total: no input causes a panic, or an allocation above a small multiple of the received
//! bytes. [`node`] simulates a device. It behaves like released peat-mesh versions, including their rate
//! limits, so that tests and `peat-gateway mesh-node` have a realistic peer.

mod acceptor;
pub mod admission;
pub mod announcement;
pub mod batch;
pub mod bundle;
pub mod certificate;
mod clock;
mod conflicts;
mod counters;
pub mod credentials;
pub mod decode;
mod derive;
pub mod dialect;
pub mod endpoint;
pub mod enrollment;
pub mod formation_key;
pub mod frame;
pub mod genesis;
pub mod guess;
pub mod handshake;
mod handshake_slots;
pub mod identity;
pub mod json;
pub mod link;
mod link_error;
mod link_stats;
pub mod negentropy;
pub mod node;
pub mod patches;
pub mod policy;
pub mod previous_secret;
mod reader;
mod reservation;
mod route;
pub mod shared_endpoint;
mod silence;
pub mod tombstone;
mod transport;
pub mod value_wrapper;

pub use reservation::{RESERVED_BYTES_MIN, Reservation, Reserve};
