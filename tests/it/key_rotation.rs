//! All secrets are rewrapped with a new key while the cluster runs, and stay readable throughout (INV-7).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, KEK, command};
use crate::support::key_servers;
use crate::support::runbook::run_page_in;
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(90);
const NEW_KEK: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
/// Number of formations whose genesis is rewrapped.
const FORMATIONS: usize = 60;
/// Each genesis, and the key that signs the recovery log.
const SECRETS: usize = FORMATIONS + 1;

/// Performs a rolling restart, applying `change` to each node.
async fn rolling_restart(
    cluster: &mut Cluster,
    change: impl Fn(&mut support::cluster::NodeProcess),
) {
    for position in 0..cluster.nodes.len() {
        let node = &mut cluster.nodes[position];
        node.stop();
        change(node);
        node.start();
        cluster.wait_ready().await;
    }
}

/// Runs a command against the cluster.
fn run(urls: &str, arguments: &[&str]) -> CommandOutput {
    let mut command = command();
    command.args(arguments).env("PEAT_URL", urls).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
    cli::finish(command)
}

fn urls(cluster: &Cluster) -> String {
    cluster.nodes.iter().map(|node| node.url()).collect::<Vec<_>>().join(",")
}

/// Reads secrets continuously and counts the successes.
struct Readers {
    stop: Arc<AtomicBool>,
    opened: Arc<AtomicUsize>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Readers {
    /// Starts a reader for each node. A node may be down or leaderless, but a decryption error fails the test.
    fn start(cluster: &Cluster) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let opened = Arc::<AtomicUsize>::default();
        let tasks = (0..cluster.nodes.len()).map(|position| {
            let api: Api = cluster.api(position);
            let stop = stop.clone();
            let opened = opened.clone();
            tokio::spawn(async move {
                for number in (position..).step_by(7) {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let path =
                        format!("/orgs/acme/formations/f{}/credentials", number % FORMATIONS);
                    match api.get(&path).await {
                        Ok(response) if response.status == 200 => {
                            opened.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(response) if matches!(response.status, 503 | 504) => {}
                        Ok(response) => panic!("{path}: {response:?}"),
                        Err(_) => tokio::time::sleep(support::POLL_INTERVAL).await,
                    }
                }
            })
        });
        let tasks = tasks.collect();
        Self { stop, opened, tasks }
    }

    async fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("every secret stayed readable");
        }
        assert!(self.opened.load(Ordering::Relaxed) > FORMATIONS, "too few reads succeeded");
    }
}

async fn assert_all_readable(api: &Api) {
    for number in 0..FORMATIONS {
        api.read(&format!("/orgs/acme/formations/f{number}/credentials")).await;
    }
}

async fn rewrap(api: &Api) -> Result<Value, String> {
    Ok(api.get_json("/cluster/keys").await?["rewrap"].clone())
}

#[test]
fn all_secrets_move_to_another_key_although_the_leader_is_killed_and_all_stay_readable() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let any = cluster.any();
        let quotas = json!({ "max_formations": FORMATIONS });
        any.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme", "quotas": quotas }))
            .await;
        for number in 0..FORMATIONS {
            any.create("/orgs/acme/formations", &json!({ "app_id": format!("f{number}") })).await;
        }
        let before = any.read("/cluster/keys").await;
        let urls = urls(&cluster);
        // No node has a second key yet.
        assert!(run(&urls, &["keys", "rotate"]).failed(4).contains("PEAT_KEK_PREVIOUS"));

        // Only one node has the new key, so the cluster keeps encrypting with the old key.
        let both = |node: &mut support::cluster::NodeProcess| {
            node.set("PEAT_KEK", NEW_KEK);
            node.set("PEAT_KEK_PREVIOUS", KEK);
        };
        cluster.nodes[0].stop();
        both(&mut cluster.nodes[0]);
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        let first = cluster.nodes[0].url();
        let stderr = run(&first, &["keys", "rotate"]).failed(4);
        assert!(stderr.contains("node-2") && stderr.contains("node-3"), "{stderr}");
        rolling_restart(&mut cluster, both).await;
        wait_for("all nodes to report both keys", TIMEOUT, || async {
            let keys = any.get_json("/cluster/keys").await?;
            let nodes = keys["nodes"].as_array().cloned().unwrap_or_default();
            let ready = nodes.iter().all(|node| node["keys"].as_array().map(Vec::len) == Some(2));
            if ready { Ok(()) } else { Err(keys.to_string()) }
        })
        .await;
        assert_eq!(any.read("/cluster/keys").await["sealing"], before["sealing"]);

        // A node whose old key was removed too early must not run, let alone lead, while secrets still need it.
        let early = (cluster.leader().await + 1) % 3;
        let begun =
            run(&urls, &["keys", "rotate", "--rate", "5", "--no-wait", "-o", "json"]).json();
        assert_eq!(begun["total"], SECRETS);
        cluster.wait_equal().await;
        cluster.nodes[early].stop();
        cluster.nodes[early].unset("PEAT_KEK_PREVIOUS");
        cluster.nodes[early].start();
        let ended = cluster.nodes[early].wait_exit(TIMEOUT).await;
        let log = cluster.nodes[early].log_tail();
        assert!(ended.code() == Some(78) && log.contains("decrypt the genesis of f"), "{log}");
        both(&mut cluster.nodes[early]);
        cluster.nodes[early].start();
        cluster.wait_ready().await;

        let readers = Readers::start(&cluster);
        wait_for("some secrets to be rewrapped", TIMEOUT, || async {
            let moved = rewrap(&any).await?["rewrapped"].as_u64();
            if moved > Some(0) { Ok(()) } else { Err(format!("{moved:?}")) }
        })
        .await;
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        let after = wait_for("the next leader to resume", TIMEOUT, || async {
            let left = Api::new(vec![cluster.nodes[(leader + 1) % 3].url()]);
            let now = rewrap(&left).await?;
            let done = now["rewrapped"].as_u64() == Some(SECRETS as u64);
            if done { Ok(now) } else { Err(now.to_string()) }
        })
        .await;
        assert_eq!(after["began_at"], begun["began_at"], "the rewrap must resume, not restart");
        cluster.nodes[leader].start();
        // A formation created at this point is encrypted with the new key.
        any.create("/orgs", &json!({ "org_id": "late", "display_name": "Late" })).await;
        any.create("/orgs/late/formations", &json!({ "app_id": "late" })).await;
        let finished = wait_for("the rewrap to finish", TIMEOUT, || async {
            let now = rewrap(&any).await?;
            if now["state"] == "finished" { Ok(now) } else { Err(now.to_string()) }
        })
        .await;
        assert_eq!((&finished["failed"], &finished["rewrapped"]), (&json!(0), &json!(SECRETS)));
        readers.stop().await;
        let in_use = any.read("/cluster/keys/in-use").await;
        let sealing = any.read("/cluster/keys").await["sealing"].clone();
        assert_ne!(sealing, before["sealing"]);
        assert_eq!(in_use, json!({ sealing.as_str().expect("a name"): SECRETS + 1 }));

        // Nothing needs the old key any more, and a node with only the old key refuses to start.
        rolling_restart(&mut cluster, |node| node.unset("PEAT_KEK_PREVIOUS")).await;
        assert_all_readable(&cluster.any()).await;
        cluster.wait_equal().await;
        cluster.nodes[0].stop();
        cluster.nodes[0].set("PEAT_KEK", KEK);
        cluster.nodes[0].start();
        let ended = cluster.nodes[0].wait_exit(TIMEOUT).await;
        assert_eq!(ended.code(), Some(78), "{}", cluster.nodes[0].log_tail());
    });
}

/// One node migrates through the providers, with a restart and `migrate-keys` for each.
#[test]
fn secrets_move_between_providers_and_each_previous_one_can_be_removed() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let what = "moving secrets between providers";
        let Some(vault) = key_servers::Vault::start(what).await else { return };
        vault.make_key("peat-gateway").await;
        let (role, secret) = vault.make_role("1h").await;
        let kms =
            if cfg!(feature = "aws-kms") { key_servers::Kms::start(what).await } else { None };
        let mut cluster = Cluster::prepare(1);
        cluster.nodes[0].unset("PEAT_KEK");
        cluster.nodes[0].set("PEAT_KEY_PROVIDER", "plaintext");
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.wait_recovery_logs().await;
        let api = cluster.any();
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        api.create("/orgs/acme/formations", &json!({ "app_id": "alpha" })).await;
        let credentials = "/orgs/acme/formations/alpha/credentials";
        let secret_of_mesh = api.read(credentials).await;

        let mut steps: Vec<(&str, Vec<(&str, String)>)> = vec![
            ("local:", vec![("PEAT_KEY_PROVIDER", "local".into()), ("PEAT_KEK", KEK.into())]),
            (
                "vault:transit/peat-gateway",
                vec![
                    ("PEAT_KEY_PROVIDER", "vault".into()),
                    ("PEAT_VAULT_ADDR", vault.url.clone()),
                    ("PEAT_VAULT_ROLE", role),
                    ("PEAT_VAULT_SECRET_ID", secret),
                ],
            ),
        ];
        if let Some(kms) = &kms {
            let mut set = vec![("PEAT_KEY_PROVIDER", "aws-kms".to_owned())];
            set.push(("PEAT_KMS_KEY_ARN", kms.make_key().await));
            set.extend(kms.variables());
            steps.push(("aws-kms:arn:", set));
        }
        let mut former: Vec<&str> = Vec::new();
        for (expected, variables) in steps {
            let node = &mut cluster.nodes[0];
            node.stop();
            if former.is_empty() {
                node.set("PEAT_KEY_ACCEPT_PLAINTEXT", "true");
                former.push("PEAT_KEY_ACCEPT_PLAINTEXT");
            }
            let set: Vec<&str> = variables.iter().map(|(name, _)| *name).collect();
            variables.iter().for_each(|(name, value)| node.set(name, value));
            node.start();
            cluster.wait_ready().await;
            assert_eq!(
                api.read(credentials).await,
                secret_of_mesh,
                "before the move to {expected}"
            );
            let url = cluster.nodes[0].url();
            wait_for("the node's report", TIMEOUT, || async {
                let keys = api.get_json("/cluster/keys").await?;
                let known = keys["nodes"][0]["keys"][0] == keys["configured"];
                if known { Ok(()) } else { Err(keys.to_string()) }
            })
            .await;
            let stopped =
                run(&format!("http://127.0.0.1:{}", support::ports::free()), &["migrate-keys"]);
            assert!(stopped.failed(6).contains("needs a running gateway"));
            let planned = run(&url, &["migrate-keys", "--dry-run"]);
            assert!(planned.stdout.starts_with("2 secrets would be"), "{planned:?}");
            let moved = run(&url, &["migrate-keys"]);
            assert!(moved.stdout.contains("finished"), "{moved:?}");
            let sealing = api.read("/cluster/keys").await["sealing"].clone();
            assert!(sealing.as_str().is_some_and(|key| key.starts_with(expected)), "{sealing}");

            // Remove the previous provider.
            let node = &mut cluster.nodes[0];
            node.stop();
            former.iter().for_each(|name| node.unset(name));
            node.start();
            cluster.wait_ready().await;
            assert_eq!(api.read(credentials).await, secret_of_mesh, "after the move to {expected}");
            former = set;
            former.retain(|name| *name != "PEAT_KEY_PROVIDER");
        }
    });
}

#[test]
fn page_on_keys_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    run_page_in("../reference/by-hand/keys.md", directory.path(), &[("PEAT_DRAIN_LEAD_MS", "0")]);
}
