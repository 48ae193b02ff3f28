//! The manual lists exactly the dependencies of the FIPS build that link cryptography outside the module.

use std::collections::{BTreeMap, BTreeSet};

use super::output;
use crate::support::root;

/// What `src/crypto` depends on besides the standard build's primitives.
const NOT_PRIMITIVES: [&str; 7] =
    ["aws-lc-fips-sys", "aws-lc-rs", "getrandom", "openssl", "rustls", "subtle", "zeroize"];
/// RustCrypto's traits, which each of its algorithms depends on, and the algorithms that only libraries use.
const OTHER_PRIMITIVES: [&str; 6] = ["cipher", "digest", "signature", "md-5", "sha1", "sha1_smol"];

/// Returns the direct dependencies of each package that the FIPS build links.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let tree = output(
        env!("CARGO"),
        "tree --locked --features fips --package peat-gateway --edges normal,no-proc-macro --prefix depth",
    );
    let mut found: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let mut path: Vec<String> = Vec::new();
    for line in tree.lines() {
        let (depth, rest) = line.split_at(line.find(char::is_alphabetic).expect("a name"));
        let name = rest.split(' ').next().expect("a name").to_owned();
        path.truncate(depth.parse().expect("a depth"));
        if let Some(parent) = path.last() {
            found.entry(parent.clone()).or_default().insert(name.clone());
        }
        path.push(name);
    }
    found
}

/// Returns the crates in the last column of some rows.
fn crates<'a>(rows: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let cells = rows.filter_map(|row| row.strip_suffix(" |")?.rsplit(" | ").next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

#[test]
fn only_the_listed_dependencies_of_the_fips_build_link_other_cryptography() {
    let dependencies = dependencies();
    assert!(dependencies["openssl-sys"].contains("aws-lc-fips-sys"), "Kafka would use OpenSSL");
    assert!(dependencies["kryptering"].contains("aws-lc-rs"), "SAML would use RustCrypto");
    for library in ["async-nats", "aws-sigv4", "object_store", "rcgen", "rustls", "rustls-webpki"] {
        assert!(
            dependencies[library].contains("aws-lc-rs"),
            "{library} isn't set to use the module"
        );
    }

    let ours = dependencies["peat-gateway-crypto"].iter().map(String::as_str);
    let primitives = ours.filter(|name| !NOT_PRIMITIVES.contains(name)).chain(OTHER_PRIMITIVES);
    let primitives = BTreeSet::from_iter(primitives);
    let page = std::fs::read_to_string(root().join("docs/reference/cryptography.md")).unwrap();
    let parts = crates(page.lines().filter(|line| line.starts_with("| Parts of")));
    let mut users = BTreeSet::new();
    for (name, used) in &dependencies {
        let is_primitive = primitives.contains(name.as_str()) || parts.contains(name.as_str());
        if !is_primitive && used.iter().any(|one| primitives.contains(one.as_str())) {
            users.insert(name.as_str());
        }
    }

    let section = page.lines().skip_while(|line| *line != "### Outside the module").skip(1);
    let listed = crates(section.take_while(|line| !line.starts_with('#')));
    assert_eq!(users, listed, "update `Outside the module` in docs/reference/cryptography.md");
}
