//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

/// Generates secrets, CAs and certificates.
pub mod pki {
    pub use crate::pki::{Ca, Error, Pair, Purpose, random_secret};
}

/// The command `prepare`.
pub mod prepare {
    pub use crate::prepare::{Arguments, run};
}
