//! The checks that a node of the FIPS build passes before it handles any secret.

use peat_gateway_crypto::mode::NotInFipsMode;
use peat_gateway_crypto::{mode, tls};
use peat_gateway_net::trust;
use rustls::crypto::CryptoProvider;

/// Does nothing in the standard build. The listeners check their own configurations, whenever they load a certificate.
pub(super) fn check() -> Result<(), NotInFipsMode> {
    let Some(module) = mode::fips_module() else { return Ok(()) };
    mode::self_test()?;
    mode::check_tls("outbound connections", trust::settings(None).fips())?;
    mode::check_tls("meshes", tls::mesh_provider().fips())?;
    // A program that embeds the gateway may have installed another provider.
    tls::install_provider();
    let is_approved = CryptoProvider::get_default().is_some_and(|provider| provider.fips());
    mode::check_tls("client libraries", is_approved)?;
    tracing::info!(module, "running in FIPS mode");
    Ok(())
}
