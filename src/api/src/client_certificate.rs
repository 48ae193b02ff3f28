//! The certificates that a client showed in the TLS handshake.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;

/// A request extension: the client's chain, the holder's certificate first. The handshake has proved that the client has
/// the key, and nothing more: an identity provider decides whether the chain is trusted.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientChain(pub(super) Arc<[CertificateDer<'static>]>);
