//! `docs/reference/cryptography.md` and the exception for `rsa` in `.cargo/deny.toml` stay true.

mod boundary;
mod fips_exceptions;

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

use crate::support::root;

/// A crate is cryptographic if its name, description, keywords or categories contain one of these.
const WORDS: [&str; 13] = [
    "crypt",
    "cipher",
    "signature",
    "tls",
    "ssl",
    "x509",
    "x.509",
    "jwt",
    "saml",
    "sha1",
    "md5",
    "blake",
    "getrandom",
];
/// Crates that match [`WORDS`] but are an allocator or the hasher of a hash table.
const UNRELATED: [&str; 5] = ["foldhash", "libmimalloc-sys", "mimalloc", "rustc-hash", "siphasher"];
/// The ways to give the `rsa` crate a private key, directly or through the libraries that use it.
const RSA_PRIVATE_KEY_APIS: [&str; 8] = [
    "RsaPrivateKey",
    "PrivateSigningKey",
    "pkcs1v15::SigningKey",
    "pss::SigningKey",
    "EncodingKey",
    "load_private_key",
    "construct_saml_signature",
    "decrypt_assertion",
];
/// The only items of the `rsa` crate that the gateway may name. None of them takes a private key.
const RSA_PUBLIC_KEY_APIS: [&str; 3] =
    ["PublicKey", "pkcs1::DecodeRsaPublicKey", "traits::PublicKeyParts"];

fn output(program: &str, arguments: &str) -> String {
    let output = Command::new(program).args(arguments.split(' ')).current_dir(root()).output();
    let output = output.expect("the program runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Returns Cargo's description of every package, with all features.
fn metadata() -> Value {
    let metadata = output(
        env!("CARGO"),
        "metadata --locked --all-features --format-version 1 --filter-platform host-tuple",
    );
    serde_json::from_str(&metadata).expect("JSON")
}

/// Whether this is a third-party package that describes itself as cryptographic.
fn is_cryptographic(package: &Value) -> bool {
    let about =
        ["name", "description", "keywords", "categories"].map(|field| package[field].to_string());
    let about = about.concat().to_lowercase();
    let is_unrelated = UNRELATED.iter().any(|name| package["name"] == *name);
    !package["source"].is_null() && !is_unrelated && WORDS.iter().any(|word| about.contains(word))
}

#[test]
fn every_cryptographic_dependency_has_a_row() {
    let tree = output(
        env!("CARGO"),
        "tree --locked --all-features --package peat-gateway --edges normal,no-proc-macro --prefix none",
    );
    let linked: BTreeSet<_> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    let metadata = metadata();
    let packages = metadata["packages"].as_array().expect("packages").iter();
    let names = packages.filter(|one| is_cryptographic(one)).filter_map(|one| one["name"].as_str());
    let names: BTreeSet<_> = names.filter(|name| linked.contains(name)).collect();
    assert!(["ring", "rsa", "blake3"].iter().all(|name| names.contains(name)), "{names:?}");

    let page =
        std::fs::read_to_string(root().join("docs/reference/cryptography.md")).expect("the page");
    let rows: String = page.lines().filter(|line| line.starts_with('|')).collect();
    let missing: Vec<_> =
        names.iter().filter(|name| !rows.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "add these to docs/reference/cryptography.md: {missing:?}");
}

#[test]
fn the_rsa_crate_gets_no_private_key() {
    for path in crate::house::files(&root().join("src"), "rs") {
        let source = std::fs::read_to_string(&path).expect("a source file");
        // rustls's name for a PEM label, which has nothing to do with the `rsa` crate.
        let source = source.replace("SectionKind::RsaPrivateKey", "");
        let found = RSA_PRIVATE_KEY_APIS.iter().find(|name| source.contains(**name));
        assert_eq!(found, None, "{}: use ring or OpenSSL (RUSTSEC-2023-0071)", path.display());
        for rest in source.replace("openssl::rsa::", "").split("rsa::").skip(1) {
            let allowed = RSA_PUBLIC_KEY_APIS.iter().any(|name| rest.starts_with(name));
            let item = rest.lines().next().unwrap_or_default();
            assert!(allowed, "{}: rsa::{item} may take a private key", path.display());
        }
    }
}
