//! The certificates that a client presented in the TLS handshake.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;

/// A request extension with the client's certificate chain, leaf first. The handshake only proves that the
/// client has the private key; an identity provider decides whether the chain is trusted.
#[derive(Clone, Debug, Default)]
pub(super) struct ClientChain(pub(super) Arc<[CertificateDer<'static>]>);
