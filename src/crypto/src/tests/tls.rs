use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{CipherSuite, NamedGroup, SignatureScheme};

use super::bytes;
use crate::{mode, tls};

fn groups(provider: &CryptoProvider) -> Vec<NamedGroup> {
    provider.kx_groups.iter().map(|group| group.name()).collect()
}

#[test]
fn the_providers_offer_the_documented_groups() {
    let mut documented = vec![NamedGroup::secp256r1, NamedGroup::secp384r1];
    if !mode::IS_FIPS {
        documented.insert(0, NamedGroup::X25519);
    }
    assert_eq!(groups(&tls::provider()), documented);
    assert_eq!(groups(&tls::mesh_provider()), documented);
}

#[test]
fn the_mesh_provider_has_what_quic_and_endpoint_ids_need() {
    let provider = tls::mesh_provider();
    let mut suites = provider.cipher_suites.iter();
    let initial = suites.find(|suite| suite.suite() == CipherSuite::TLS13_AES_128_GCM_SHA256);
    assert!(initial.unwrap().tls13().unwrap().quic_suite().is_some());
    let schemes = provider.signature_verification_algorithms.supported_schemes();
    assert!(schemes.contains(&SignatureScheme::ED25519));
}

#[test]
fn signatures_with_sha1_are_not_accepted() {
    let schemes = tls::signature_algorithms().supported_schemes();
    assert!(schemes.contains(&SignatureScheme::RSA_PKCS1_SHA256));
    assert!(!schemes.contains(&SignatureScheme::RSA_PKCS1_SHA1));
    assert!(!schemes.contains(&SignatureScheme::ECDSA_SHA1_Legacy));
}

#[test]
fn the_provider_can_be_installed_repeatedly() {
    tls::install_provider();
    tls::install_provider();
    assert_eq!(groups(CryptoProvider::get_default().unwrap()), groups(&tls::provider()));
}

#[test]
fn the_example_key_of_rfc_8410_loads_and_a_truncated_one_does_not() {
    let der = bytes(
        "302e020100300506032b657004220420\
         d4ee72dbf913584ad5b6d8f1f769f8ad3afe7c28cbf1d4fbe097a88f44755842",
    );
    let key = tls::signing_key(&PrivatePkcs8KeyDer::from(&der[..]).into()).unwrap();
    let public_key = bytes("19bf44096984cdfe8541bac167dc3b96c85086aa30b6b6cb0c5c38ad703166e1");
    assert!(key.public_key().unwrap().ends_with(&public_key));
    assert!(tls::signing_key(&PrivatePkcs8KeyDer::from(&der[..40]).into()).is_err());
}

#[test]
fn only_the_fips_build_rejects_a_provider_that_is_not_in_fips_mode() {
    assert_eq!(mode::check_tls("a test", tls::provider().fips()), Ok(()));
    #[expect(deprecated, reason = "this provider has no FIPS mode")]
    let other = rustls::crypto::ring::default_provider();
    let rejection = mode::IS_FIPS.then_some(mode::NotInFipsMode::Tls("a test"));
    assert_eq!(mode::check_tls("a test", other.fips()).err(), rejection);
}
