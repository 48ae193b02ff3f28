//! `init-secrets`, which the chart runs before each installation and upgrade.

mod object_store;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{BasicConstraints, CertificateParams, DnType, DnValue, IsCa, Issuer, KeyPair};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use serde_json::{Value, json};
use time::{Duration, OffsetDateTime};

use crate::support;
use crate::support::certificates::{self, TestCa};
use crate::support::cli::{self, CommandOutput, text};
use crate::support::cluster::Cluster;
use crate::support::kubernetes_mock::{NAMESPACE, TOKEN};
use object_store::ObjectStore;

const SECRETS: [&str; 5] = ["kek", "admin-token", "cluster-token", "peer-tls", "api-tls"];
const EARLIER: &str = "2026-01-01T00:00:00Z";
const LATER: &str = "2026-01-01T00:00:01Z";

/// A namespace with the release `gw`.
struct Namespace {
    api: ObjectStore,
    account: tempfile::TempDir,
}

impl Namespace {
    async fn new() -> Self {
        let account = tempfile::tempdir().expect("a directory");
        certificates::write(account.path(), "namespace", NAMESPACE);
        certificates::write(account.path(), "token", TOKEN);
        certificates::write(account.path(), "ca.crt", &TestCa::new("kubernetes").pem);
        Self { api: ObjectStore::start().await, account }
    }

    fn run(&self, more: &str) -> CommandOutput {
        let line = format!(
            "init-secrets --stateful-set gw --create kek,admin-token,cluster-token --label release=gw \
             --peer-names localhost --api-names gw,localhost --kubernetes-url {} {more}",
            self.api.url
        );
        let mut arguments: Vec<_> = line.split_whitespace().collect();
        arguments.extend(["--kubernetes-account-dir", text(self.account.path())]);
        cli::run(&arguments)
    }

    #[track_caller]
    fn succeed(&self, more: &str) -> String {
        let output = self.run(more);
        assert_eq!(output.code, 0, "{output:?}");
        output.stdout
    }

    fn secrets(&self) -> [Value; 5] {
        SECRETS.map(|secret| self.api.get(&format!("secrets/gw-{secret}")))
    }

    fn value(&self, secret: &str, key: &str) -> String {
        let secret = self.api.get(&format!("secrets/gw-{secret}"));
        let bytes = STANDARD.decode(secret["data"][key].as_str().expect("the key exists"));
        String::from_utf8(bytes.expect("base64")).expect("text")
    }

    /// Returns whether a client that trusts `ca` accepts the API's certificate for `name`.
    fn is_trusted(&self, ca: &str, name: &str) -> bool {
        let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("PEM");
        let mut roots = rustls::RootCertStore::empty();
        roots.add(der(ca)).expect("a CA");
        let provider = peat_gateway_crypto::tls::provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build();
        let leaf = der(&self.value("api-tls", "tls.crt"));
        let name = name.try_into();
        let verifier = verifier.expect("a verifier");
        verifier
            .verify_server_cert(&leaf, &[], &name.expect("a name"), &[], UnixTime::now())
            .is_ok()
    }

    /// Adds a claim, and a StatefulSet that mounts the API's certificate.
    fn add_workload(&self, claim_created: &str, set_created: &str, ready: u64) {
        let claim = json!({ "metadata": { "creationTimestamp": claim_created } });
        self.api.put("persistentvolumeclaims/data-gw-2", claim);
        let volume =
            json!({ "projected": { "sources": [{ "secret": { "name": "gw-api-tls" } }] } });
        let set = json!({
            "metadata": { "creationTimestamp": set_created },
            "spec": { "template": { "spec": { "volumes": [volume] } } },
            "status": { "readyReplicas": ready },
        });
        self.api.put("statefulsets/gw", set);
    }
}

/// Returns a TLS Secret in the form that Helm generates: a PrintableString for the CA's name, and a SEC 1 key.
fn helm_secret(days_left: i64) -> Value {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let mut ca = CertificateParams::default();
    let name = "peat-gateway api authority".try_into().expect("printable");
    ca.distinguished_name.push(DnType::CommonName, DnValue::PrintableString(name));
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.not_after = OffsetDateTime::now_utc() + Duration::days(days_left);
    let ca_pem = ca.self_signed(&key).expect("a CA").pem();
    // In PKCS #8, a P-256 key's SEC 1 structure follows a header of 29 bytes.
    let body = STANDARD.encode(&key.serialized_der()[29..]);
    let label = "EC PRIVATE KEY";
    let sec1 = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
    let leaf_key = KeyPair::generate().expect("a key");
    let leaf = CertificateParams::new(["gw", "localhost"].map(str::to_owned)).expect("names");
    let leaf = leaf.signed_by(&leaf_key, &Issuer::new(ca, key)).expect("a certificate");
    json!({
        "metadata": { "annotations": { "kubectl.kubernetes.io/last-applied-configuration": "{}" } },
        "data": {
            "ca.crt": STANDARD.encode(ca_pem),
            "ca.key": STANDARD.encode(sec1),
            "tls.crt": STANDARD.encode(leaf.pem()),
            "tls.key": STANDARD.encode(leaf_key.serialize_pem()),
        },
    })
}

#[test]
fn concurrent_runs_create_each_secret_once_and_a_cluster_starts_with_them() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let namespace = Namespace::new().await;
        // `kubectl apply` creates the workload before the Secrets.
        namespace.add_workload(EARLIER, EARLIER, 0);
        let reports = std::thread::scope(|scope| {
            let runs = [(); 3].map(|()| scope.spawn(|| namespace.succeed("")));
            runs.map(|run| run.join().unwrap()).concat()
        });
        let first = namespace.secrets();
        assert_eq!(namespace.api.writes(), SECRETS.len(), "{reports}");
        assert!(!reports.contains(&namespace.value("kek", "kek")), "{reports}");
        assert_eq!(first[0]["immutable"], true);
        assert_ne!(namespace.value("kek", "kek"), namespace.value("admin-token", "admin-token"));
        assert_eq!(namespace.succeed("").matches(": unchanged\n").count(), SECRETS.len());
        assert_eq!(namespace.secrets(), first);
        assert!(namespace.is_trusted(&namespace.value("api-tls", "ca.crt"), "gw"));
        assert!(!namespace.is_trusted(&namespace.value("peer-tls", "ca.crt"), "gw"));

        let mut cluster = Cluster::prepare(2);
        let files = [(certificates::CA, "ca.crt"), (certificates::CERT, "tls.crt")];
        for (file, key) in files.into_iter().chain([(certificates::KEY, "tls.key")]) {
            certificates::write(cluster.directory(), file, &namespace.value("peer-tls", key));
        }
        let peers: Vec<_> =
            cluster.nodes.iter().map(|node| format!("localhost:{}", node.peer_port)).collect();
        cluster.set("PEAT_INITIAL_PEERS", &peers.join(","));
        cluster.set("PEAT_KEK", &namespace.value("kek", "kek"));
        cluster.set("PEAT_CLUSTER_TOKEN", &namespace.value("cluster-token", "cluster-token"));
        for (node, address) in cluster.nodes.iter_mut().zip(&peers) {
            node.set("PEAT_PEER_ADDRESS", address);
        }
        cluster.relax_timeouts();
        cluster.start_all();
        cluster.wait_ready().await;
    });
}

#[test]
fn existing_ca_is_kept_when_names_change_and_when_it_is_renewed() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let namespace = Namespace::new().await;
        let old = helm_secret(3000);
        namespace.api.put("secrets/gw-api-tls", old.clone());
        assert!(namespace.succeed("").contains("gw-api-tls: kept"));
        let adopted = namespace.api.get("secrets/gw-api-tls");
        assert_eq!(adopted["data"], old["data"]);
        for secret in namespace.secrets() {
            let annotations = &secret["metadata"]["annotations"];
            assert_eq!(annotations["helm.sh/resource-policy"], "keep");
            assert_eq!(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
            assert!(annotations["kubectl.kubernetes.io/last-applied-configuration"].is_null());
        }

        let ca = namespace.value("api-tls", "ca.crt");
        assert!(!namespace.is_trusted(&ca, "gw.peat"));
        assert!(namespace.succeed("--api-names gw.peat").contains("gw-api-tls: reissued"));
        assert!(namespace.is_trusted(&ca, "gw.peat"));
        namespace.succeed("");
        assert!(namespace.is_trusted(&ca, "gw") && !namespace.is_trusted(&ca, "gw.peat"));
        assert_eq!(namespace.value("api-tls", "ca.crt"), ca);

        namespace.api.put("secrets/gw-api-tls", helm_secret(100));
        let expiring = namespace.value("api-tls", "ca.crt");
        namespace.succeed("");
        assert_eq!(namespace.value("api-tls", "ca.crt"), expiring);
        assert!(namespace.succeed("--allow-new-ca").contains("gw-api-tls: renewed"));
        let renewed = namespace.value("api-tls", "ca.crt");
        assert!(namespace.is_trusted(&expiring, "gw") && namespace.is_trusted(&renewed, "gw"));
        assert!(namespace.succeed("--allow-new-ca").contains("gw-api-tls: unchanged"));

        let mut mixed = helm_secret(100);
        mixed["data"]["ca.key"] = old["data"]["ca.key"].clone();
        namespace.api.put("secrets/gw-api-tls", mixed.clone());
        assert!(
            namespace.run("--api-names new").failed(78).contains("ca.key doesn't belong to ca.crt")
        );
        assert_eq!(namespace.api.get("secrets/gw-api-tls")["data"], mixed["data"]);
    });
}

#[test]
fn further_labels_reach_generated_secrets_and_do_not_hide_a_lost_key() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let namespace = Namespace::new().await;
        let own = json!({ "data": { "admin-token": "MQ==" } });
        namespace.api.put("secrets/gw-admin-token", own);
        let release = "--label app.kubernetes.io/instance=gw";
        namespace.succeed(release);
        let before = namespace.secrets();

        let labeled = format!("{release} --label team=mesh");
        namespace.succeed(&labeled);
        for (secret, before) in namespace.secrets().iter().zip(&before) {
            let is_own = secret["data"]["admin-token"].is_string();
            assert_eq!(secret["metadata"]["labels"]["team"] == "mesh", !is_own);
            assert_eq!(secret["data"], before["data"]);
        }
        assert_eq!(namespace.succeed(&labeled).matches(": unchanged\n").count(), SECRETS.len());

        // The other Secrets are the only sign that the claim was used with a key.
        namespace.add_workload(LATER, EARLIER, 0);
        namespace.api.remove("secrets/gw-kek");
        let error = namespace.run(&format!("{release} --label team=other")).failed(78);
        assert!(error.contains("gw-kek is missing"), "{error}");
    });
}

#[test]
fn addresses_are_certified_as_addresses_and_cause_no_reissue() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let namespace = Namespace::new().await;
        let addresses = "--api-names 192.0.2.7,fd00:0::7";
        namespace.succeed(addresses);
        let ca = namespace.value("api-tls", "ca.crt");
        assert!(namespace.is_trusted(&ca, "192.0.2.7") && namespace.is_trusted(&ca, "fd00::7"));
        assert!(namespace.succeed(addresses).contains("gw-api-tls: unchanged"));
    });
}

#[test]
fn lost_key_or_ca_is_not_replaced_if_the_volumes_hold_data() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let signs_of_data: [fn(&Namespace); 5] = [
            |namespace| namespace.api.remove("statefulsets/gw"),
            |namespace| namespace.add_workload(EARLIER, LATER, 0),
            |namespace| namespace.add_workload(LATER, EARLIER, 1),
            |namespace| {
                namespace
                    .api
                    .put("configmaps/gw-cluster", json!({ "data": { "cluster-id": "1f" } }));
            },
            |namespace| {
                let secret = json!({ "metadata": { "labels": { "release": "gw" } } });
                namespace.api.put("secrets/gw-peer-tls", secret);
            },
        ];
        for add_sign in signs_of_data {
            let namespace = Namespace::new().await;
            namespace.add_workload(LATER, EARLIER, 0);
            add_sign(&namespace);
            let error = namespace.run("--allow-new-ca").failed(78);
            assert!(error.contains("gw-kek is missing, but the claim data-gw-2"), "{error}");
            assert_eq!(namespace.api.writes(), 0);
        }

        let namespace = Namespace::new().await;
        namespace.succeed("");
        namespace.add_workload(LATER, EARLIER, 3);
        // No pod mounts the first Secret yet, and a token protects no data.
        namespace.api.remove("secrets/gw-peer-tls");
        namespace.api.remove("secrets/gw-admin-token");
        assert_eq!(namespace.succeed("").matches(": created\n").count(), 2);
        namespace.api.remove("secrets/gw-api-tls");
        assert!(namespace.run("").failed(78).contains("gw-api-tls is missing"));
        assert!(namespace.succeed("--allow-new-ca").contains("gw-api-tls: created"));

        namespace.api.put("secrets/gw-kek", json!({ "data": { "KEK": "MQ==" } }));
        let error = namespace.run("").failed(78);
        assert!(error.contains("no value for the key kek") && !error.contains("delete"), "{error}");
        certificates::write(namespace.account.path(), "token", "expired");
        assert!(namespace.run("--retry-secs 0").failed(1).contains("401"));
    });
}
