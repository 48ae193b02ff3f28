use super::{array, bytes};
use crate::ecdh::PrivateKey;

/// RFC 5903, section 8.1.
#[test]
fn both_sides_agree_on_the_published_secret() {
    let [initiator, responder] = [
        "c88f01f510d9ac3f70a292daa2316de544e9aab8afe84049c62a9c57862d1433",
        "c6ef9c5d78ae012a011164acb397ce2088685d8f06bf9be0b283ab46476bee53",
    ]
    .map(|scalar| PrivateKey::from_bytes(&array(scalar)).unwrap());
    let shared = bytes("d6840f6b42f6edafd13116e0e12565202fef8e9ece7dce03812464d04b9442de");
    assert_eq!(*initiator.agree(&responder.public_key()).unwrap(), shared);
    assert_eq!(*responder.agree(&initiator.public_key()).unwrap(), shared);
}

#[test]
fn a_stored_key_loads_again_and_invalid_keys_are_rejected() {
    let key = PrivateKey::generate().unwrap();
    let loaded = PrivateKey::from_bytes(key.to_bytes().as_slice().try_into().unwrap()).unwrap();
    let mut point = key.public_key();
    assert_eq!(point.len(), 65);
    assert_eq!(loaded.public_key(), point);
    point[64] ^= 1;
    assert!(key.agree(&point).is_none() && key.agree(&[0]).is_none());
    assert!([[0; 32], [0xff; 32]].iter().all(|scalar| PrivateKey::from_bytes(scalar).is_none()));
}
