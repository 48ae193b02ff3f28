//! Only `src/crypto` calls cryptographic primitives or chooses a TLS provider (ADR 0076).
//!
//! A crate can name only its direct dependencies, so the manifests show most violations. The sources are searched for
//! the rest: what an allowed dependency also offers. Tests may use any library, as an independent reference.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::{is_cryptographic, metadata};
use crate::house::files;
use crate::support::root;

const CRYPTO: &str = "peat-gateway-crypto";
/// The chaos suite and its harness, which check the product from outside and may not share its code.
const NOT_THE_PRODUCT: [&str; 2] = ["peat-gateway-harness", "peat-gateway-jepsen"];
/// Dependencies of the crypto crate that also serve hash tables, jitter and IDs, so that linking them means nothing.
const UBIQUITOUS: [&str; 2] = ["getrandom", "zeroize"];

/// Libraries that crates other than [`CRYPTO`] may depend on.
struct Exception {
    libraries: &'static [&'static str],
    /// The crates, without `peat-gateway-`. `None` allows all.
    users: Option<&'static [&'static str]>,
    reason: &'static str,
}

const EXCEPTIONS: &[Exception] = &[
    Exception {
        libraries: &[
            "opentelemetry-http",
            "opentelemetry-otlp",
            "redis",
            "reqwest",
            "rustls",
            "rustls-webpki",
            "tokio-rustls",
            "tonic",
            "tonic-prost",
        ],
        users: None,
        reason: "they use the provider that they are given, or the one that is installed",
    },
    Exception {
        libraries: &["rustls-native-certs", "x509-cert", "x509-ocsp", "x509-parser", "zeroize"],
        users: None,
        reason: "they only parse certificates or wipe memory",
    },
    Exception {
        libraries: &["automerge"],
        users: None,
        reason: "it names changes by their SHA-256, which protects no secret",
    },
    Exception {
        libraries: &["openraft"],
        users: Some(&["cluster"]),
        reason: "its `quorum-set` shortens IDs with SHA-256, which protects no secret",
    },
    Exception {
        libraries: &["iroh", "noq-proto"],
        users: Some(&["mesh"]),
        reason: "iroh takes a provider, but hard-codes its handshake signatures and QUIC's tokens",
    },
    Exception {
        libraries: &["openssl"],
        users: Some(&["identity"]),
        reason: "SAML needs RSA key generation and decryption, and the demo must not link OpenSSL",
    },
    Exception {
        libraries: &["openssl-sys"],
        users: Some(&["cdc"]),
        reason: "it only initializes librdkafka's OpenSSL, so that the exit doesn't free it under running threads",
    },
    Exception {
        libraries: &["jsonwebtoken", "openidconnect", "saml-rs"],
        users: Some(&["identity"]),
        reason: "they parse keys and verify XML signatures",
    },
    Exception {
        libraries: &["rcgen"],
        users: Some(&["cli"]),
        reason: "it generates keys and certificates with the library that its features select",
    },
    Exception {
        libraries: &["async-nats", "rdkafka", "tokio-postgres", "tokio-postgres-rustls"],
        users: Some(&["bench", "cdc", "control"]),
        reason: "these clients authenticate with their own code, and librdkafka also has its own TLS",
    },
    Exception {
        libraries: &[
            "aws-config",
            "aws-sdk-kms",
            "aws-sigv4",
            "aws-smithy-http-client",
            "object_store",
        ],
        users: Some(&["backup", "cdc", "keys", "s3"]),
        reason: "they sign requests with the library that their features select",
    },
    Exception {
        libraries: &["aws-lc-fips-sys"],
        users: Some(&["peat-gateway"]),
        reason: "its build script needs the module's headers, to restrict librdkafka's TLS",
    },
    Exception {
        libraries: &["ring"],
        users: Some(&["bench"]),
        reason: "the benchmark's mock identity provider signs tokens, which the gateway never does",
    },
];

/// Code that bypasses the crypto crate through an allowed dependency, the files that may have it, and the remedy.
const RESTRICTED_CODE: &[(&str, &[&str], &str)] = &[
    ("crypto::ring", &[], "use `tls::provider` or `tls::signing_key`"),
    ("webpki::ring", &[], "use `tls::signature_algorithms`"),
    ("aws_lc_rs", &[], "use `tls::provider`"),
    ("default_provider", &[], "use `tls::provider`"),
    ("install_default", &[], "use `tls::install_provider`"),
    ("presets::Minimal", &[], "use `presets::Empty` with `tls::mesh_provider`"),
    ("presets::N0", &[], "use `presets::Empty` with `tls::mesh_provider`"),
    ("CryptoMode", &["src/keys/src/aws_http/standard.rs"], "use `aws_config`"),
    ("PkceCodeChallenge", &[], "use `oidc::pkce`"),
    ("SecretKey::generate", &[], "use `random::fill`"),
    (".verifying_key()", &[], "use `ed25519::KeyPair`"),
    (".verify_strict(", &[], "use `ed25519::verify`"),
    ("encrypt_with_counter_nonce", &[], "use `aead::encrypt`"),
    (
        "openssl::",
        &["src/identity/src/saml/encryption.rs", "src/identity/src/saml/keys.rs"],
        "use the crypto crate",
    ),
];

/// The resolved packages, by ID, and their dependencies without those of tests, build scripts and macros.
struct Graph<'a> {
    packages: BTreeMap<&'a str, &'a Value>,
    dependencies: BTreeMap<&'a str, Vec<&'a str>>,
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().expect("an array").iter()
}

impl<'a> Graph<'a> {
    fn new(metadata: &'a Value) -> Self {
        let packages: BTreeMap<_, _> =
            list(&metadata["packages"]).map(|package| (text(&package["id"]), package)).collect();
        let is_linked = |edge: &&Value| {
            let mut targets = list(&packages[text(&edge["pkg"])]["targets"]);
            let is_macro = targets.any(|target| target["kind"][0] == "proc-macro");
            !is_macro && list(&edge["dep_kinds"]).any(|kind| kind["kind"].is_null())
        };
        let mut dependencies = BTreeMap::new();
        for node in list(&metadata["resolve"]["nodes"]) {
            let linked = list(&node["deps"]).filter(is_linked).map(|edge| text(&edge["pkg"]));
            dependencies.insert(text(&node["id"]), linked.collect());
        }
        Self { packages, dependencies }
    }

    fn name(&self, id: &str) -> &'a str {
        text(&self.packages[id]["name"])
    }

    fn is_ours(&self, id: &str) -> bool {
        self.packages[id]["source"].is_null()
    }

    /// Whether a package links one of these, directly or not.
    fn links(&self, id: &'a str, libraries: &BTreeSet<&str>) -> bool {
        let mut seen = BTreeSet::from([id]);
        let mut pending = vec![id];
        while let Some(next) = pending.pop() {
            pending.extend(self.dependencies[next].iter().filter(|id| seen.insert(**id)));
        }
        seen.iter().any(|id| libraries.contains(self.name(id)))
    }

    /// Returns each crate of the product except [`CRYPTO`], with each of its dependencies that has cryptography.
    fn uses_of_cryptography(&self) -> Vec<(&'a str, &'a str)> {
        let crypto = self.packages.keys().find(|id| self.name(id) == CRYPTO).expect("the crate");
        let primitives = self.dependencies[crypto].iter().map(|id| self.name(id));
        let primitives = primitives.filter(|name| !UBIQUITOUS.contains(name));
        let primitives = primitives.chain(["aws-lc-rs", "openssl-sys"]).collect();
        let mut uses = Vec::new();
        for (user, dependencies) in self.dependencies.iter().filter(|(id, _)| self.is_ours(id)) {
            let user = self.name(user);
            if user == CRYPTO || NOT_THE_PRODUCT.contains(&user) {
                continue;
            }
            for id in dependencies.iter().filter(|id| !self.is_ours(id)) {
                if is_cryptographic(self.packages[id]) || self.links(id, &primitives) {
                    uses.push((user.trim_start_matches("peat-gateway-"), self.name(id)));
                }
            }
        }
        uses
    }
}

impl Exception {
    fn allows(&self, user: &str, library: &str) -> bool {
        self.libraries.contains(&library) && self.users.is_none_or(|users| users.contains(&user))
    }
}

#[test]
fn only_the_crypto_crate_depends_on_cryptographic_libraries() {
    let metadata = metadata();
    let mut uses = Graph::new(&metadata).uses_of_cryptography();
    for Exception { libraries, users, reason } in EXCEPTIONS {
        for library in *libraries {
            let is_used = uses.iter().any(|(_, used)| used == library);
            assert!(is_used, "remove the unused exception for {library} ({reason})");
        }
        for user in users.unwrap_or_default() {
            let is_used = uses.iter().any(|(name, used)| name == user && libraries.contains(used));
            assert!(is_used, "remove the unused exception for {user} ({reason})");
        }
    }
    uses.retain(|(user, library)| !EXCEPTIONS.iter().any(|one| one.allows(user, library)));
    assert!(uses.is_empty(), "use {CRYPTO} instead, or add an exception with its reason: {uses:?}");
}

/// Returns the code of the crates in a folder by file, without tests and comments.
fn product_code(folder: &str) -> BTreeMap<String, String> {
    let is_test = |path: &Path| path.with_extension("").iter().any(|part| part == "tests");
    let root = root();
    let mut found = BTreeMap::new();
    for file in files(&root.join(folder), "rs") {
        let path = file.strip_prefix(&root).expect("a path in the repository");
        if is_test(path) {
            continue;
        }
        let source = std::fs::read_to_string(&file).expect("a source file");
        let lines = source.lines().take_while(|line| *line != "mod tests {");
        let code: Vec<_> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
        found.insert(path.display().to_string(), code.join("\n"));
    }
    found
}

#[test]
fn no_other_crate_chooses_a_provider_or_reaches_a_primitive_through_a_dependency() {
    let mut sources = product_code("src");
    sources.extend(product_code("cluster"));
    sources.extend(product_code("proto"));
    sources.retain(|path, _| !path.starts_with("src/crypto/"));
    for (code, allowed, remedy) in RESTRICTED_CODE {
        let found = sources.iter().filter(|(_, source)| source.contains(code));
        let found: Vec<_> = found.map(|(path, _)| path.as_str()).collect();
        assert_eq!(found, *allowed, "the files with `{code}` have changed: {remedy}");
    }
}

/// Cargo unifies features across the workspace, so the compiler wouldn't reject `random` in the state machine.
#[test]
fn the_state_machine_uses_only_hashes() {
    let mut used = BTreeSet::new();
    for source in product_code("cluster/state/src").values() {
        for rest in source.split("peat_gateway_crypto").skip(1) {
            let import = rest.split(';').next().unwrap_or_default();
            let words = import.split(|c: char| !c.is_alphanumeric() && c != '_');
            used.extend(words.filter(|word| !word.is_empty()).map(str::to_owned));
        }
    }
    assert_eq!(Vec::from_iter(used), ["checksum", "sha256"]);

    let tree = super::output(
        env!("CARGO"),
        "tree --locked --package peat-gateway-state --edges normal --depth 2 --prefix none",
    );
    let linked: BTreeSet<_> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(linked.contains("blake3"), "{tree}");
    assert!(!linked.contains("getrandom") && !linked.contains("rustls"), "{tree}");
}
