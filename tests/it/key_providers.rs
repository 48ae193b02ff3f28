//! Real key providers: a secret can only be decrypted in its own record (INV-7), and an outage blocks
//! only work that needs a new data key.

use std::time::{Duration, Instant};

use aes_gcm::aead::{Aead, KeyInit};
use aes_gcm::{Aes256Gcm, Nonce};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_keys::{
    Binding, GivenSecret, Kek, KeyError, KeySource, Keyring, Login, SecretKind, TransitKey, Vault,
    VaultSettings,
};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use reqwest::Method;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::support::api::Api;
use crate::support::cluster::{Cluster, command};
use crate::support::key_servers::{self, VAULT_ROOT};
use crate::support::{self, wait_for};

const SECRET: &[u8] = b"the genesis of a mesh";
const TIMEOUT: Duration = Duration::from_secs(60);

fn binding() -> Binding<'static> {
    Binding {
        seal_domain: [1; 16],
        org: "acme",
        kind: SecretKind::Genesis,
        record: "alpha",
        version: 2,
    }
}

/// Returns a keyring that uses one Vault key and logs in with a token.
fn vault_ring(vault: &key_servers::Vault, key: &str) -> Keyring {
    let settings = VaultSettings {
        address: vault.url.clone(),
        namespace: None,
        ca: None,
        login: Login::Token(GivenSecret {
            text: Zeroizing::new(VAULT_ROOT.to_owned()),
            file: None,
        }),
    };
    let vault = std::sync::Arc::new(Vault::new(settings).expect("a Vault client"));
    Keyring::new(vec![KeySource::Vault(TransitKey::new(vault, "transit", key))])
}

/// Checks the guarantees that every provider must give. `ring` creates a keyring with no cached data key, and
/// `wrong` has a different key.
async fn assert_guarantees(ring: &dyn Fn() -> Keyring, wrong: &Keyring) {
    let here = binding();
    let sealed = ring().seal(&here, SECRET).await.expect("it is encrypted");
    assert!(!sealed.windows(SECRET.len()).any(|window| window == SECRET));
    assert_eq!(ring().open(&here, &sealed).await.expect("it decrypts").as_slice(), SECRET);
    let rejected = |what: String, opened: Result<Zeroizing<Vec<u8>>, KeyError>| match opened {
        Err(KeyError::Rejected { .. } | KeyError::WrongKey { .. }) => {}
        // The emulator returns `AccessDenied` instead of AWS's `IncorrectKeyException`.
        Err(KeyError::Unavailable(reason)) if reason.starts_with("AccessDenied") => {}
        Err(error) => panic!("{what}: {error}"),
        Ok(_) => panic!("{what} was decrypted"),
    };

    let elsewhere = [
        ("rolled back", Binding { version: 3, ..here }),
        ("moved to another record", Binding { record: "beta", ..here }),
        ("moved to another organization", Binding { org: "other", ..here }),
        ("moved to another kind", Binding { kind: SecretKind::SinkCredentials, ..here }),
        ("taken to another cluster", Binding { seal_domain: [2; 16], ..here }),
    ];
    for (what, other_binding) in elsewhere {
        rejected(what.to_owned(), ring().open(&other_binding, &sealed).await);
        // A keyring that has cached the secret's data key must also reject it.
        let warm = ring();
        warm.open(&here, &sealed).await.expect("it decrypts");
        rejected(format!("{what}, data key cached"), warm.open(&other_binding, &sealed).await);
    }
    rejected("wrong key".to_owned(), wrong.open(&here, &sealed).await);
    // Sample lengths from the header through the trailing tag, because requests to a real provider are slow.
    let warm = ring();
    for at in (0..sealed.len()).filter(|at| at % 13 == 0 || *at > sealed.len() - 4) {
        rejected(format!("first {at} bytes"), warm.open(&here, &sealed[..at]).await);
    }
    for at in (0..sealed.len()).step_by(11) {
        let mut corrupt = sealed.clone();
        corrupt[at] ^= 1;
        rejected(format!("flipped byte {at}"), warm.open(&here, &corrupt).await);
    }
    // Downgrade attempts: to the format version that has no binding, and to plaintext.
    let mut version_1 = sealed.clone();
    version_1[4] = 1;
    rejected("version 1".to_owned(), ring().open(&here, &version_1).await);
    let plaintext =
        Keyring::plaintext().seal(&here, SECRET).await.expect("it is stored in plaintext");
    rejected("plaintext".to_owned(), ring().open(&here, &plaintext).await);
}

#[test]
fn a_local_key_meets_the_key_provider_guarantees() {
    support::runtime().block_on(async {
        let ring = |byte: u8| Keyring::local(Kek::from_bytes(&[byte; 32]));
        assert_guarantees(&|| ring(1), &ring(2)).await;
    });
}

#[test]
fn vault_transit_meets_the_key_provider_guarantees() {
    support::runtime().block_on(async {
        let what = "the key provider vault, against a real server";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        for key in ["one", "two"] {
            vault.make_key(key).await;
        }
        assert_guarantees(&|| vault_ring(&vault, "one"), &vault_ring(&vault, "two")).await;

        // A key version that the server no longer decrypts is unusable, even though the key exists.
        let sealed = vault_ring(&vault, "one").seal(&binding(), SECRET).await.expect("encrypted");
        vault.call(Method::POST, "transit/keys/one/rotate", json!({})).await;
        let minimum = json!({ "min_decryption_version": 2 });
        vault.call(Method::POST, "transit/keys/one/config", minimum).await;
        let opened = vault_ring(&vault, "one").open(&binding(), &sealed).await;
        assert!(matches!(opened, Err(KeyError::Rejected { .. })), "{opened:?}");

        // A deleted key must not count as an outage, during which cached data keys stay in use for a day.
        let ring = vault_ring(&vault, "two");
        let sealed = ring.seal(&binding(), SECRET).await.expect("encrypted");
        let allowed = json!({ "deletion_allowed": true });
        vault.call(Method::POST, "transit/keys/two/config", allowed).await;
        vault.call(Method::DELETE, "transit/keys/two", json!({})).await;
        let ring = vault_ring(&vault, "two");
        let opened = ring.open(&binding(), &sealed).await;
        assert!(matches!(opened, Err(KeyError::Unavailable(_))), "{opened:?}");
        assert!(ring.problems()[0].contains("has been denied for"), "{:?}", ring.problems());

        // The server ignores the context of a key that isn't derived.
        vault.call(Method::POST, "transit/keys/plain", json!({})).await;
        let rejected = vault_ring(&vault, "plain").seal(&binding(), SECRET).await;
        let Err(KeyError::Unavailable(reason)) = rejected else { panic!("{rejected:?}") };
        assert!(reason.contains("derived=true"), "{reason}");
    });
}

/// The variable that passes the ARNs of two keys to the child process.
#[cfg(feature = "aws-kms")]
const KMS_KEYS: &str = "PEAT_TEST_KMS_KEYS";

#[test]
#[cfg(feature = "aws-kms")]
fn aws_kms_meets_the_key_provider_guarantees() {
    use peat_gateway_keys::KmsKey;
    support::runtime().block_on(async {
        if let Ok(keys) = std::env::var(KMS_KEYS) {
            let (one, two) = keys.split_once(',').expect("two ARNs");
            let ring = |arn: &str| Keyring::new(vec![KeySource::AwsKms(KmsKey::new(arn))]);
            return assert_guarantees(&|| ring(one), &ring(two)).await;
        }
        let what = "the key provider aws-kms, against an emulator that encrypts";
        let Some(kms) = key_servers::Kms::start(what).await else { return };
        let keys = format!("{},{}", kms.make_key().await, kms.make_key().await);
        // The AWS SDK reads the process environment, which tests may share, so this test runs in a child process.
        let name = "key_providers::aws_kms_meets_the_key_provider_guarantees";
        let mut test = std::process::Command::new(std::env::current_exe().expect("this test"));
        test.args(["--exact", name, "--nocapture"]).env(KMS_KEYS, keys).envs(kms.variables());
        let ended = support::cli::finish(test);
        assert!(ended.code == 0 && ended.stdout.contains("1 passed"), "{ended:?}");
    });
}

/// The data key with which the legacy gateway encrypted the genesis in [`imported`].
const OLD_DATA_KEY: [u8; 32] = [6; 32];

/// Encrypts a genesis like the legacy single-node gateway, with `wrapped_key` as its wrapped data key, and
/// imports it into a node started with these variables.
async fn imported(wrapped_key: &[u8], variables: Vec<(&str, String)>) {
    let genesis = Genesis::create("field", Policy::Controlled, 5, Zeroizing::new([7; 32]));
    let genesis = genesis.expect("a genesis");
    let nonce = [9; 12];
    let sealed = Aes256Gcm::new((&OLD_DATA_KEY).into())
        .encrypt(&Nonce::from(nonce), genesis.encode().as_slice())
        .expect("it is encrypted");
    let wrapped_bytes = u16::try_from(wrapped_key.len()).expect("a short one").to_le_bytes();
    let stored = [b"PENV\x01".as_slice(), &wrapped_bytes, wrapped_key, &nonce, &sealed].concat();

    let mut cluster = Cluster::prepare(1);
    cluster.nodes[0].unset("PEAT_KEK");
    variables.iter().for_each(|(name, value)| cluster.set(name, value));
    cluster.start_all();
    cluster.wait_ready().await;
    let api = cluster.any();
    api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
    let file = cluster.directory().join("field.genesis");
    std::fs::write(&file, stored).expect("the file is written");
    let file = support::cli::text(&file);
    let url = cluster.nodes[0].url();
    let create = ["formation", "create", "field", "--org", "acme", "--genesis-file", file];
    let created = support::cli::run(&[&create[..], &["--url", &url, "-o", "json"]].concat()).json();
    assert_eq!(created["mesh_id"], genesis.mesh_id());
    // The genesis has been re-encrypted with the cluster's own key, and can be decrypted.
    api.read("/orgs/acme/formations/field/credentials").await;
}

#[test]
fn a_genesis_that_the_legacy_gateway_encrypted_with_vault_is_imported() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let what = "importing a genesis encrypted with Vault's Transit engine";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        // The legacy gateway's key isn't derived, so this gateway can use it to decrypt but not to encrypt.
        vault.call(Method::POST, "transit/keys/peat-gateway", json!({})).await;
        vault.make_key("peat-gateway-2").await;
        let plaintext = json!({ "plaintext": STANDARD.encode(OLD_DATA_KEY) });
        let wrapped = vault.call(Method::POST, "transit/encrypt/peat-gateway", plaintext).await;
        let (role, secret) = vault.make_role("1h").await;
        let variables = vec![
            ("PEAT_VAULT_ADDR", vault.url.clone()),
            ("PEAT_VAULT_ROLE", role),
            ("PEAT_VAULT_SECRET_ID", secret),
            ("PEAT_VAULT_TRANSIT_KEY", "peat-gateway-2".to_owned()),
            ("PEAT_VAULT_TRANSIT_KEY_PREVIOUS", "peat-gateway".to_owned()),
        ];
        let wrapped = wrapped["data"]["ciphertext"].as_str().expect("a wrapped key");
        imported(wrapped.as_bytes(), variables).await;
    });
}

#[test]
#[cfg(feature = "aws-kms")]
fn a_genesis_that_the_legacy_gateway_encrypted_with_aws_kms_is_imported() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let what = "importing a genesis encrypted with AWS KMS, against an emulator";
        let Some(kms) = key_servers::Kms::start(what).await else { return };
        let arn = kms.make_key().await;
        let plaintext = json!({ "KeyId": arn, "Plaintext": STANDARD.encode(OLD_DATA_KEY) });
        let wrapped = kms.call("Encrypt", plaintext).await.expect("the key is wrapped");
        let wrapped = wrapped["CiphertextBlob"].as_str().expect("a wrapped key");
        let wrapped = STANDARD.decode(wrapped).expect("base64");
        let mut variables = vec![("PEAT_KMS_KEY_ARN", arn)];
        variables.extend(kms.variables());
        imported(&wrapped, variables).await;
    });
}

/// Sends one request to create a formation, without retrying.
async fn create_formation(api: &Api, app: &str) -> (u16, Value) {
    let body = json!({ "app_id": app });
    let response = api.send(Method::POST, "/orgs/acme/formations", Some(&body), &[]).await;
    let response = response.expect("the node responds");
    (response.status, response.json())
}

#[test]
fn a_vault_outage_blocks_only_work_that_needs_a_new_key_and_not_failover() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let what = "a key provider outage in a three-node cluster";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        vault.make_key("peat-gateway").await;
        // Short enough that the token is renewed several times during the test.
        let (role, secret) = vault.make_role("9s").await;
        let mut cluster = Cluster::prepare(3);
        for node in &mut cluster.nodes {
            node.unset("PEAT_KEK");
        }
        cluster.set("PEAT_VAULT_ADDR", &vault.url);
        cluster.set("PEAT_VAULT_ROLE", &role);
        cluster.set("PEAT_VAULT_SECRET_ID", &secret);
        cluster.start_all();
        cluster.wait_ready().await;
        let any = cluster.any();
        any.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        any.create("/orgs/acme/formations", &json!({ "app_id": "alpha" })).await;
        let sink = json!({
            "sink_type": { "Webhook": { "url": "http://127.0.0.1:9/" } },
            "credentials": { "bearer_token": "very-secret-token" }
        });
        any.create("/orgs/acme/sinks", &sink).await;
        // Every node prefetches the data keys that it would need as the leader.
        for position in 0..3 {
            let api = cluster.api(position);
            wait_for("data keys on every node", TIMEOUT, || async {
                let text = api.get("/metrics").await?.body;
                let line =
                    text.lines().find(|line| line.starts_with("peat_key_provider_data_keys "));
                let count = line.and_then(|line| line.rsplit(' ').next()?.parse::<u32>().ok());
                if count >= Some(3) { Ok(()) } else { Err(format!("{count:?}")) }
            })
            .await;
        }

        vault.freeze();
        // The first request waits for the provider, and later ones fail fast.
        let began = Instant::now();
        for number in 0..20 {
            let (status, problem) =
                create_formation(&cluster.api(0), &format!("late-{number}")).await;
            assert_eq!((status, &problem["code"]), (503, &json!("key_provider_unavailable")));
        }
        assert!(began.elapsed() < Duration::from_secs(20), "every request waited for the provider");
        let formations = any.read("/orgs/acme/formations").await;
        assert_eq!(formations.as_array().map(Vec::len), Some(1), "no formation was created");
        // Writes that need no key still work, and so do secrets whose data key is cached.
        let renamed = json!({ "display_name": "Acme Rescue" });
        assert_eq!(any.patch_once("/orgs/acme", &renamed).await, support::api::WriteOutcome::Done);
        any.read("/orgs/acme/formations/alpha/credentials").await;
        let ready = cluster.api(0).get("/readyz").await.expect("it responds");
        assert_eq!(ready.status, 200);
        assert!(
            ready.body.contains("vault:transit/peat-gateway has been failing for"),
            "{}",
            ready.body
        );
        let metrics = cluster.api(0).get("/metrics").await.expect("it responds").body;
        let down = "peat_key_provider_available{key=\"vault:transit/peat-gateway\"} 0";
        assert!(metrics.contains(down), "{metrics}");

        // The next leader has the data keys cached, so it can observe and deliver.
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        let next = cluster.leader().await;
        assert_ne!(next, leader);
        let log = cluster.nodes[next].log.clone();
        wait_for("the observer of the next leader", TIMEOUT, || async {
            let text = std::fs::read_to_string(&log).expect("its log");
            let observes = text.contains("observing a formation");
            if observes { Ok(()) } else { Err("it doesn't observe yet") }
        })
        .await;

        vault.thaw();
        wait_for("the provider to be used again", TIMEOUT, || async {
            match create_formation(&cluster.api(next), "back").await {
                (201, _) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    });
}

#[test]
fn a_configuration_that_needs_a_provider_s_server_reports_what_is_missing() {
    let mut check = command();
    check.args(["config", "check"]).env("PEAT_KEY_PROVIDER", "vault");
    let ended = support::cli::finish(check);
    assert!(ended.failed(78).contains("set PEAT_VAULT_ADDR"));
}
