use super::array;
use crate::{checksum, sha256};

#[test]
fn sha256_matches_the_examples_of_fips_180() {
    for (message, expected) in [
        ("", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
        ("abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
        (
            "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
            "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1",
        ),
    ] {
        let expected = array(expected);
        assert_eq!(sha256::digest(message), expected);
        assert_eq!(sha256::digest_parts(message.as_bytes().chunks(5)), expected);
        assert_eq!(checksum::content_id(message.as_bytes()), expected);
    }
}

#[test]
fn sha1_matches_the_example_of_fips_180() {
    let expected = array("a9993e364706816aba3e25717850c26c9cd0d89d");
    assert_eq!(checksum::sha1_thumbprint(b"abc"), expected);
}

#[test]
fn blake3_matches_its_official_vectors() {
    for (length, expected) in [
        (0, "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262"),
        (1025, "d00278ae47eb27b34faecf67b4fe263f82d5412916c1ffd97c8cb7fb814b8444"),
    ] {
        let input: Vec<u8> = (0..251).cycle().take(length).collect();
        let (first, second) = input.split_at(length / 3);
        assert_eq!(checksum::blake3(&input), array(expected));
        assert_eq!(checksum::Blake3::new().update(first).update(second).finish(), array(expected));
    }
}
