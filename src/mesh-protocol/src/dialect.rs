//! How published nodes authenticate.
//!
//! | dialect | nodes | the connector says first |
//! |---|---|---|
//! | versioned | peat-mesh 0.8.1 and later | the version, one byte |
//! | unversioned | peat-mesh 0.5.2 to 0.8.0 | nothing; two such nodes wait for one another |
//! | named | peat-protocol up to 0.9.0-rc.58 | the formation's id |
//! | keyless | peat-mesh 0.6 that was given no formation key | nothing; there is no authentication |
//!
//! An acceptor hears the first and the third. A connector has to guess, and a wrong guess costs the
//! other node some seconds, so a caller that knows a peer's dialect should name it.

/// How a peer authenticates.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub enum Dialect {
    /// The connector says its version first.
    #[default]
    Versioned,
    /// The connector says nothing first, but we can answer before we are asked.
    Unversioned,
    /// The connector names the formation first, and no message has a length.
    Named,
    /// Nobody is asked for anything. Good enough only where the peer's endpoint id is derived from the formation's
    /// secret: TLS has then proved that the peer knows the secret.
    Keyless,
}
