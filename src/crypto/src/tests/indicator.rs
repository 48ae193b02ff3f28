//! Asks the module's service indicator whether it approves each operation, as this crate performs it.
//!
//! The indicator is a counter for each thread, which only an approved service increments. The last two tests show that
//! it tells the difference.

use aws_lc_fips_sys::{FIPS_service_indicator_after_call, FIPS_service_indicator_before_call};
use rustls::SignatureScheme;
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::signatures::{EXPONENT, HASHES, MESSAGE, streamed, vector};
use crate::cluster_token::Token;
use crate::signature::{Curve, RsaPadding, RsaSigner, verify_curve, verify_rsa};
use crate::streamed_signature::{PublicKey, Scheme};
use crate::{aead, ecdh, ed25519, kdf, mac, mode, random, sha256, tls};

const KEY: [u8; 32] = [7; 32];

/// Returns an operation's result, and the number of approved services that it has used.
#[expect(unsafe_code, reason = "aws-lc-rs doesn't export the indicator")]
fn count_approved<T>(operation: impl FnOnce() -> T) -> (T, u64) {
    // SAFETY: Both functions only read a thread-local counter.
    let before = unsafe { FIPS_service_indicator_before_call() };
    let result = operation();
    // SAFETY: As above.
    let after = unsafe { FIPS_service_indicator_after_call() };
    (result, after - before)
}

/// Asserts that the operation is exactly one approved service.
#[track_caller]
fn approved<T>(operation: impl FnOnce() -> T) -> T {
    let (result, count) = count_approved(operation);
    assert_eq!(count, 1, "approved services");
    result
}

#[test]
fn the_module_passes_its_self_test_and_is_the_documented_one() {
    assert_eq!(mode::self_test(), Ok(()));
    let module = mode::fips_module().unwrap();
    let page = include_str!("../../../../docs/operations/fips.md");
    assert!(page.contains(&module), "update the manual for {module}, and check its certificate");
}

#[test]
fn encryption_hashes_and_random_bytes_are_approved() {
    approved(|| random::fill(&mut [0; 32])).unwrap();
    approved(|| sha256::digest(MESSAGE));
    approved(|| sha256::digest_parts([MESSAGE, MESSAGE]));
    approved(|| mac::sign(&KEY, &[MESSAGE, MESSAGE]));
    let aead::Encrypted { nonce, ciphertext } =
        approved(|| aead::encrypt(&KEY, MESSAGE, &[])).unwrap();
    approved(|| aead::decrypt(&KEY, &nonce, &ciphertext, &[])).unwrap();
    let key = aead::DecryptionKey::new(&KEY).unwrap();
    approved(|| key.decrypt(&nonce, &ciphertext)).unwrap();
}

#[test]
fn key_derivation_is_approved_even_if_the_format_has_no_salt() {
    for salt in [b"salt".as_slice(), kdf::ZERO_SALT, &[]] {
        approved(|| kdf::derive::<32>(salt, &KEY, &[b"one", b"two"]));
    }
    let (_, count) = count_approved(|| Token::new("token").prove(b"kind", &[]));
    assert_eq!(count, 2, "a derivation and an HMAC");
}

#[test]
fn ecdh_with_a_stored_key_is_approved() {
    let theirs = approved(ecdh::PrivateKey::generate).unwrap().public_key();
    let ours = ecdh::PrivateKey::from_bytes(&KEY).unwrap();
    let (secret, count) = count_approved(|| ours.agree(&theirs));
    assert!(secret.is_some());
    assert_eq!(count, 2, "the validation of their key, and the exchange");
}

#[test]
fn ed25519_is_approved() {
    let key = ed25519::KeyPair::from_seed(&KEY);
    let signature = approved(|| key.sign(MESSAGE));
    let public_key = key.public_key();
    assert!(approved(|| ed25519::verify(&public_key, MESSAGE, &signature)));
    assert!(approved(|| verify_curve(Curve::Ed25519, &public_key, MESSAGE, &signature)));
}

#[test]
fn rsa_is_approved_whole_and_streamed() {
    let modulus = vector("rsa2048.modulus");
    let key = vector("rsa2048.public");
    for (padding, prefix) in [(RsaPadding::Pkcs1, "pkcs1"), (RsaPadding::Pss, "pss")] {
        for (hash, name) in HASHES {
            let signed = vector(&format!("rsa2048.{prefix}.{name}"));
            assert!(approved(|| verify_rsa(padding, hash, &modulus, EXPONENT, MESSAGE, &signed)));
            assert!(approved(|| streamed(
                Scheme::Rsa(padding),
                hash,
                PublicKey::Rsa(&key),
                &signed
            )));
        }
    }
    let signer = RsaSigner::from_pkcs8(&vector("rsa2048.pkcs8")).unwrap();
    approved(|| signer.sign(MESSAGE)).unwrap();
}

#[test]
fn ecdsa_is_approved_whole_and_streamed() {
    for (curve, name) in [(Curve::P256, "p256"), (Curve::P384, "p384")] {
        let point = vector(&format!("{name}.point"));
        let signature = vector(&format!("{name}.fixed"));
        // Validating the key counts too, even if the verification then fails.
        let verify = |message| count_approved(|| verify_curve(curve, &point, message, &signature));
        let (_, for_the_key) = verify(b"another");
        assert_eq!(verify(MESSAGE), (true, for_the_key + 1));
        let key = if name == "p256" { PublicKey::P256(&point) } else { PublicKey::P384(&point) };
        for (hash, digest) in HASHES {
            let signature = vector(&format!("{name}.der.{digest}"));
            assert!(approved(|| streamed(Scheme::Ecdsa, hash, key, &signature)));
        }
    }
}

#[test]
fn the_key_exchanges_and_signatures_of_tls_are_approved() {
    let groups = [tls::provider(), tls::mesh_provider()].map(|provider| provider.kx_groups.clone());
    for group in groups.concat() {
        let theirs = group.start().unwrap();
        let ours = approved(|| group.start()).unwrap();
        let (secret, count) = count_approved(|| ours.complete(theirs.pub_key()));
        assert!(secret.is_ok());
        assert_eq!(count, 2, "the validation of their key, and the exchange");
    }
    let key = tls::signing_key(&PrivatePkcs8KeyDer::from(vector("rsa2048.pkcs8")).into()).unwrap();
    let signer = key.choose_scheme(&[SignatureScheme::RSA_PSS_SHA256]).unwrap();
    approved(|| signer.sign(MESSAGE)).unwrap();
}

#[test]
fn the_indicator_does_not_approve_what_this_crate_avoids() {
    let encrypt = || aead::encrypt_with_counter_nonce(&KEY, &[0; 12], MESSAGE, &[]);
    assert_eq!(count_approved(encrypt).1, 0);
    assert_eq!(count_approved(|| kdf::derive::<32>(kdf::ZERO_SALT, &KEY, &[])).1, 0);
    let x25519 = rustls::crypto::aws_lc_rs::kx_group::X25519;
    let [ours, theirs] = [(); 2].map(|()| x25519.start().unwrap());
    assert_eq!(count_approved(|| ours.complete(theirs.pub_key())).1, 0);
}

/// The manual lists this as an exception.
#[test]
fn the_indicator_does_not_approve_the_encryption_of_quic_packets() {
    let provider = tls::mesh_provider();
    let suite =
        provider.cipher_suites.iter().find_map(|suite| suite.tls13()?.quic_suite()).unwrap();
    let keys = suite.keys(b"connection", rustls::Side::Client, rustls::quic::Version::V1);
    let encrypt = || keys.local.packet.encrypt_in_place(0, b"header", &mut [0; 32]).is_ok();
    assert_eq!(count_approved(encrypt), (true, 0));
}
