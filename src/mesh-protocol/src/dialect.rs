//! The handshake variants of released peat-mesh and peat-protocol versions.
//!
//! | dialect | used by | the connector sends first |
//! |---|---|---|
//! | versioned | peat-mesh 0.8.1 and later | the version, one byte |
//! | unversioned | peat-mesh 0.5.2 to 0.8.0 | nothing; two such peers wait for each other |
//! | named | peat-protocol up to 0.9.0-rc.58 | the formation ID |
//! | keyless | peat-mesh 0.6 without a formation key | nothing; there is no authentication |
//!
//! An acceptor can detect the versioned and named dialects. A connector has to guess, and a wrong guess costs
//! the peer a few seconds, so a caller that knows a peer's dialect should specify it.

/// How a peer authenticates.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub enum Dialect {
    /// The connector sends its version first.
    #[default]
    Versioned,
    /// The connector has no preamble, but can start its response before it receives the challenge.
    Unversioned,
    /// The connector sends the formation ID first, and messages have no length prefix.
    Named,
    /// There is no handshake. Safe only if the peer's endpoint ID is derived from the formation's secret,
    /// because TLS then proves that the peer knows the secret.
    Keyless,
}
