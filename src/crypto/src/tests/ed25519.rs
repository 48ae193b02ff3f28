use super::array;
use crate::ed25519;

const SEED: &str = "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb";
const PUBLIC_KEY: &str = "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c";
const MESSAGE: &[u8] = &[0x72];
const SIGNATURE: &str = "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da\
                                    085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00";

#[test]
fn a_key_matches_test_2_of_rfc_8032() {
    let key = ed25519::KeyPair::from_seed(&array(SEED));
    assert_eq!(key.public_key(), array(PUBLIC_KEY));
    assert_eq!(key.sign(MESSAGE), array(SIGNATURE));
}

#[test]
fn only_the_signed_message_verifies() {
    assert!(ed25519::is_valid_key(&array(PUBLIC_KEY)));
    assert!(ed25519::verify(&array(PUBLIC_KEY), MESSAGE, &array(SIGNATURE)));
    assert!(!ed25519::verify(&array(PUBLIC_KEY), b"another", &array(SIGNATURE)));
}

/// With the neutral element as the key, RFC 8032's equation holds for this signature and every message.
#[test]
fn a_key_of_small_order_is_rejected() {
    let mut neutral = [0; 32];
    neutral[0] = 1;
    let mut signature = [0; 64];
    signature[0] = 1;
    assert!(!ed25519::is_valid_key(&neutral));
    assert!(!ed25519::verify(&neutral, MESSAGE, &signature));
}

/// The key's owner can make this signature, whose first half is the neutral element. Members of a cluster must agree
/// on it, whichever build they run.
#[test]
fn a_signature_of_small_order_is_rejected() {
    let signature = array(
        "0100000000000000000000000000000000000000000000000000000000000000\
         675d054595fa17cb6a44e3ada6ca385e55667e41a63fdab0ac22d10000354002",
    );
    assert!(!ed25519::verify(&array(PUBLIC_KEY), MESSAGE, &signature));
}

#[test]
fn a_key_that_is_not_on_the_curve_is_rejected() {
    let mut key = [0; 32];
    key[0] = 2;
    assert!(!ed25519::is_valid_key(&key));
}
