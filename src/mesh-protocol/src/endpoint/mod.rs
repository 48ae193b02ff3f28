//! A member's QUIC endpoint. It dials, accepts and authenticates sync connections, and can also enroll
//! devices that aren't members yet.
//!
//! ```text
//!   connect ──► QUIC ──► handshake ──────────────────────────────► Link
//!   Acceptor ──► QUIC ─┬► certificate if required, handshake ────► Link, in order of completion
//!                      └► enrollment, if enabled (see admission)
//!   enroll ──► QUIC ──► request ─────────────────────────────────► response
//! ```
//!
//! Only the given socket addresses are used. There is no relay, DNS, address publishing, hole punching or port mapping,
//! because a mesh may be isolated from all other networks.

pub(crate) mod mesh_endpoint;

pub use crate::acceptor::{Acceptor, FIRST_MESSAGE_TIMEOUT, Screen};
pub use crate::handshake_slots::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX};
pub use crate::link_error::{
    AUTHENTICATION_TIMEOUT, CLOSE_AUTH_FAILED, CLOSE_CERTIFICATE_REQUIRED, CLOSE_NOT_A_MEMBER,
    LinkError,
};
pub use crate::transport::{KEEP_ALIVE_INTERVAL, PEER_STREAMS_MAX, UNAUTHENTICATED_WINDOW_BYTES};
pub use mesh_endpoint::{
    BindError, CONNECT_ATTEMPTS_MAX, CONNECT_RETRY_DELAY, CONNECT_TIMEOUT, MeshEndpoint,
    PeerAddress, SYNC_ALPN,
};
