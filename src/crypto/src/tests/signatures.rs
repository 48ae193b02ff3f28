use super::bytes;
use crate::signature::{Curve, Hash, RsaPadding, RsaSigner, verify_curve, verify_rsa};
use crate::streamed_signature::{PublicKey, Scheme, StreamedMessage};

pub(super) const MESSAGE: &[u8] = b"sample";
pub(super) const EXPONENT: &[u8] = &[1, 0, 1];
pub(super) const HASHES: [(Hash, &str); 3] =
    [(Hash::Sha256, "sha256"), (Hash::Sha384, "sha384"), (Hash::Sha512, "sha512")];

pub(super) fn vector(name: &str) -> Vec<u8> {
    let mut lines = include_str!("signatures.txt").lines();
    bytes(lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap())
}

/// Whether `MESSAGE` verifies when it arrives in parts.
pub(super) fn streamed(scheme: Scheme, hash: Hash, key: PublicKey<'_>, signature: &[u8]) -> bool {
    let mut message = StreamedMessage::new(scheme, hash, &[key]);
    MESSAGE.chunks(4).for_each(|part| message.update(part));
    message.signer(signature) == Some(0)
}

#[test]
fn an_rsa_signature_verifies_only_with_its_own_padding_and_hash() {
    let modulus = vector("rsa2048.modulus");
    let key = vector("rsa2048.public");
    let mut algorithms = Vec::new();
    for (padding, prefix) in [(RsaPadding::Pkcs1, "pkcs1"), (RsaPadding::Pss, "pss")] {
        algorithms.extend(HASHES.map(|(hash, name)| (padding, hash, format!("{prefix}.{name}"))));
    }
    for (.., signed_with) in &algorithms {
        let signature = vector(&format!("rsa2048.{signed_with}"));
        for (padding, hash, name) in &algorithms {
            let expected = name == signed_with;
            let whole = verify_rsa(*padding, *hash, &modulus, EXPONENT, MESSAGE, &signature);
            assert_eq!(whole, expected, "{signed_with} as {name}");
            let in_parts = streamed(Scheme::Rsa(*padding), *hash, PublicKey::Rsa(&key), &signature);
            assert_eq!(in_parts, expected, "{signed_with} as {name}");
        }
    }
}

#[test]
fn the_rsa_signer_makes_the_same_signature_as_openssl() {
    let signer = RsaSigner::from_pkcs8(&vector("rsa2048.pkcs8")).unwrap();
    assert_eq!(signer.sign(MESSAGE).unwrap(), vector("rsa2048.pkcs1.sha256"));
}

#[test]
fn a_short_rsa_key_is_rejected() {
    let padding = RsaPadding::Pkcs1;
    let signature = vector("rsa1024.pkcs1.sha256");
    let modulus = vector("rsa1024.modulus");
    assert!(!verify_rsa(padding, Hash::Sha256, &modulus, EXPONENT, MESSAGE, &signature));
    let key = vector("rsa1024.public");
    assert!(!streamed(Scheme::Rsa(padding), Hash::Sha256, PublicKey::Rsa(&key), &signature));
    assert!(RsaSigner::from_pkcs8(&vector("rsa1024.pkcs8")).is_none());
}

#[test]
fn ecdsa_verifies_the_signatures_of_rfc_6979() {
    for (curve, name) in [(Curve::P256, "p256"), (Curve::P384, "p384")] {
        let point = vector(&format!("{name}.point"));
        let signature = vector(&format!("{name}.fixed"));
        assert!(verify_curve(curve, &point, MESSAGE, &signature), "{name}");
        assert!(!verify_curve(curve, &point, b"another", &signature), "{name}");
    }
}

#[test]
fn streamed_ecdsa_verifies_the_signatures_of_rfc_6979() {
    let p256 = vector("p256.point");
    let p384 = vector("p384.point");
    let keys = [PublicKey::Rsa(b"malformed"), PublicKey::P256(&p256), PublicKey::P384(&p384)];
    for (position, curve) in [(1, "p256"), (2, "p384")] {
        for (hash, name) in HASHES {
            let signature = vector(&format!("{curve}.der.{name}"));
            let signer = |content: &[u8]| {
                let mut message = StreamedMessage::new(Scheme::Ecdsa, hash, &keys);
                message.update(content);
                message.signer(&signature)
            };
            assert_eq!(signer(MESSAGE), Some(position), "{curve} with {name}");
            assert_eq!(signer(b"another"), None, "{curve} with {name}");
            assert!(!streamed(Scheme::Rsa(RsaPadding::Pss), hash, keys[position], &signature));
        }
    }
}

#[test]
fn a_token_signature_matches_test_1_of_rfc_8032() {
    let key = bytes("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
    let signature = bytes(
        "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155\
         5fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b",
    );
    assert!(verify_curve(Curve::Ed25519, &key, b"", &signature));
    assert!(!verify_curve(Curve::Ed25519, &key, MESSAGE, &signature));
}
