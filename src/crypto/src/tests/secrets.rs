use super::{array, bytes};
use crate::{aead, cluster_token, constant_time, kdf, mac, random};

/// Test case 16 of McGrew and Viega's specification of GCM, which NIST SP 800-38D adopts.
mod gcm {
    pub(super) const KEY: &str = "feffe9928665731c6d6a8f9467308308feffe9928665731c6d6a8f9467308308";
    pub(super) const NONCE: &str = "cafebabefacedbaddecaf888";
    pub(super) const CONTEXT: &str = "feedfacedeadbeeffeedfacedeadbeefabaddad2";
    pub(super) const PLAINTEXT: &str = "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a72\
                                        1c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39";
    pub(super) const CIPHERTEXT: &str = "522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa\
                                         8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f662\
                                         76fc6ece0f4e1768cddf8853bb2d551b";
}

#[test]
fn aes_gcm_matches_test_case_16_of_its_specification() {
    let key = array(gcm::KEY);
    let nonce = array(gcm::NONCE);
    let context = bytes(gcm::CONTEXT);
    let plaintext = bytes(gcm::PLAINTEXT);
    let ciphertext = bytes(gcm::CIPHERTEXT);
    assert_eq!(aead::encrypt_with_counter_nonce(&key, &nonce, &plaintext, &context), ciphertext);
    assert_eq!(*aead::decrypt(&key, &nonce, &ciphertext, &context).unwrap(), plaintext);
}

#[test]
fn decryption_rejects_any_changed_byte_and_any_truncation() {
    let key = array(gcm::KEY);
    let nonce = array(gcm::NONCE);
    let context = bytes(gcm::CONTEXT);
    let ciphertext = bytes(gcm::CIPHERTEXT);
    for at in 0..ciphertext.len() {
        let mut changed = ciphertext.clone();
        changed[at] ^= 1;
        assert!(aead::decrypt(&key, &nonce, &changed, &context).is_none(), "{at}");
        assert!(aead::decrypt(&key, &nonce, &ciphertext[..at], &context).is_none(), "{at}");
    }
    assert!(aead::decrypt(&key, &nonce, &ciphertext, b"another context").is_none());
}

#[test]
fn encryption_returns_the_fresh_nonce_that_it_used() {
    let key = [7; aead::KEY_BYTES];
    let [first, second] = [(); 2].map(|()| aead::encrypt(&key, b"secret", b"context").unwrap());
    assert_ne!(first.nonce, second.nonce);
    for aead::Encrypted { nonce, ciphertext } in [first, second] {
        assert_eq!(ciphertext.len(), b"secret".len() + aead::TAG_BYTES);
        assert_eq!(*aead::decrypt(&key, &nonce, &ciphertext, b"context").unwrap(), b"secret");
    }
}

#[test]
fn a_decryption_key_matches_test_case_14_of_the_specification() {
    let key = aead::DecryptionKey::new(&[0; 32]).unwrap();
    let ciphertext = bytes("cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919");
    assert_eq!(key.decrypt(&[0; 12], &ciphertext).unwrap(), [0; 16]);
    assert_eq!(key.decrypt(&[1; 12], &ciphertext), None);
    assert!(aead::DecryptionKey::new(&[0; 16]).is_none());
}

#[test]
fn hkdf_matches_test_case_1_of_rfc_5869() {
    let salt = bytes("000102030405060708090a0b0c");
    let derived =
        kdf::derive::<42>(&salt, &[0x0b; 22], &[&bytes("f0f1f2"), &bytes("f3f4f5f6f7f8f9")]);
    let expected =
        "3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865";
    assert_eq!(*derived, array(expected));
}

#[test]
fn the_zero_salt_matches_the_unsalted_test_case_3_of_rfc_5869() {
    let expected =
        "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8";
    for salt in [kdf::ZERO_SALT, &[]] {
        assert_eq!(*kdf::derive::<42>(salt, &[0x0b; 22], &[]), array(expected));
    }
}

#[test]
fn hmac_matches_test_cases_1_2_and_6_of_rfc_4231() {
    let cases: [(&[u8], &str, &str); 3] = [
        (
            &[0x0b; 20],
            "Hi There",
            "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7",
        ),
        (
            b"Jefe",
            "what do ya want for nothing?",
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
        ),
        (
            &[0xaa; 131],
            "Test Using Larger Than Block-Size Key - Hash Key First",
            "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
        ),
    ];
    for (key, message, expected) in cases {
        let (first, second) = message.as_bytes().split_at(3);
        assert_eq!(mac::sign(key, &[first, second]), array(expected));
        let prepared = mac::Key::new(key);
        assert_ne!(prepared.sign(&[first]), array(expected));
        assert_eq!(prepared.sign(&[first, second]), array(expected));
    }
}

/// The expected values are from Python's `hmac`.
#[test]
fn the_hmac_proof_is_the_same_in_both_builds_even_for_an_empty_token() {
    for (token, expected) in [
        ("secret", "b22b8b061c1921ff8076eaa681558083f5aa5152e0ffc383f6c6b6a5fd8120e4"),
        ("", "605b513ba469085429c0061b22f2d5f38d3a0ac5cc4d18afc247a213ac67c2ac"),
    ] {
        let proof = cluster_token::Token::new(token).prove(b"identify", &[b"challenge"]);
        assert_eq!(proof.as_bytes(), bytes(expected));
    }
}

#[test]
fn comparisons_check_every_byte_and_the_length() {
    assert!(constant_time::equal(b"secret", b"secret"));
    for other in ["Secret", "secreT", "secre", "secrets", ""] {
        assert!(!constant_time::equal(b"secret", other.as_bytes()), "{other}");
    }
    let set = [[1; 32], [2; 32]];
    assert!(set.iter().all(|member| constant_time::contains(&set, member)));
    assert!(!constant_time::contains(&set, &[3; 32]));
    assert!(!constant_time::contains(&[], &[0; 32]));
}

#[test]
fn random_values_fill_the_buffer_and_differ() {
    let mut buffer = [0; 64];
    random::fill(&mut buffer).unwrap();
    assert!(buffer.chunks(16).all(|chunk| chunk != [0; 16]));
    assert_ne!(buffer[..32], buffer[32..]);
    assert_ne!(random::u64().unwrap(), random::u64().unwrap());
}
