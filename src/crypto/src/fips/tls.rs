//! rustls with the module's approved suites and groups.

use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, SECP384R1};
pub(crate) use rustls::crypto::aws_lc_rs::sign::any_supported_type as signing_key;
use rustls::crypto::{CryptoProvider, default_fips_provider};

/// rustls's own FIPS provider also offers X25519MLKEM768, half of which the module doesn't approve. That group would
/// also add more than a kilobyte to each hello, which a slow mesh link would have to carry.
pub(crate) fn provider() -> CryptoProvider {
    CryptoProvider { kx_groups: vec![SECP256R1, SECP384R1], ..default_fips_provider() }
}
