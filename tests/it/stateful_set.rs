//! Nodes as pods: processes that follow a StatefulSet, with this test acting as the kubelet.

use std::ops::Range;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::certificates::{self, CA, CERT, KEY, TestCa};
use crate::support::cli::{self, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::kubernetes_mock::{KubernetesMock, NAMESPACE, TOKEN};
use crate::support::load::Load;
use crate::support::{self, wait_for};

/// Timeout for one step, sized for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The object in which the leader records the cluster ID.
const RECORD: &str = "configmaps/gw-cluster";

/// The StatefulSet's object.
const SET: &str = "statefulsets/gw";

/// The StatefulSet `gw`, whose five possible pods have the same settings.
struct Set {
    cluster: Cluster,
    kubernetes: KubernetesMock,
}

impl Set {
    async fn prepare() -> Self {
        let mut cluster = Cluster::prepare(5);
        let kubernetes = KubernetesMock::start().await;
        let account = cluster.directory().to_owned();
        certificates::write(&account, "namespace", NAMESPACE);
        certificates::write(&account, "token", TOKEN);
        std::fs::copy(account.join(CA), account.join("ca.crt")).expect("a CA file");
        let peers: Vec<_> = cluster.nodes.iter().map(|node| node.peer_address()).collect();
        cluster.set("PEAT_DISCOVER", &peers.join(","));
        cluster.set("PEAT_STATEFUL_SET", "gw");
        cluster.set("PEAT_KUBERNETES_URL", &kubernetes.url);
        cluster.set("PEAT_KUBERNETES_ACCOUNT_DIR", text(&account));
        cluster.set("PEAT_PROMOTE_AFTER_MS", "300");
        for (ordinal, node) in cluster.nodes.iter_mut().enumerate() {
            node.unset("PEAT_INITIAL_PEERS");
            node.set("PEAT_NODE_NAME", &format!("gw-{ordinal}"));
        }
        Self { cluster, kubernetes }
    }

    fn scale(&self, replicas: usize) {
        self.kubernetes.put(SET, json!({ "spec": { "replicas": replicas } }));
    }

    fn start(&mut self, pods: Range<usize>) {
        self.cluster.nodes[pods].iter_mut().for_each(|node| node.start());
    }

    async fn stop(&mut self, pods: Range<usize>) {
        self.cluster.nodes[pods.clone()].iter().for_each(|node| node.terminate());
        for node in &mut self.cluster.nodes[pods] {
            assert!(node.wait_exit(TIMEOUT).await.success(), "{}", node.log_tail());
        }
    }

    fn lose_volume(&mut self, pod: usize) {
        self.cluster.nodes[pod].kill();
        std::fs::remove_dir_all(&self.cluster.nodes[pod].data).expect("the volume is removed");
    }

    async fn wait_contains(&self, pod: usize, path: &str, expected: &str) {
        let api = self.cluster.api(pod);
        wait_for(expected, TIMEOUT, || async {
            let response = api.get(path).await?;
            if response.body.contains(expected) { Ok(()) } else { Err(response.body) }
        })
        .await;
    }

    /// Reports these pods as running and ready, as their kubelets would.
    fn report_ready(&self, pods: Range<usize>, revision: &str) {
        for pod in pods {
            let metadata = json!({ "labels": { "controller-revision-hash": revision } });
            let status = json!({
                "conditions": [{ "type": "Ready", "status": "True" }],
                "containerStatuses": [{ "name": "gateway", "started": true }],
            });
            let object = json!({ "metadata": metadata, "status": status });
            self.kubernetes.put(&format!("pods/gw-{pod}"), object);
        }
    }

    /// Waits for a field's value, while the kubelets of the `ready` pods revert changes to them.
    async fn wait_field(&self, object: &str, field: &str, expected: Value, ready: Range<usize>) {
        wait_for(&format!("{field} of {object} to be {expected}"), TIMEOUT, || async {
            self.report_ready(ready.clone(), "old");
            let found = self.kubernetes.get(object);
            if found.pointer(field) == Some(&expected) { Ok(()) } else { Err(found.to_string()) }
        })
        .await;
    }

    /// Waits until the members are `count` reachable voters, and only the leader has the leader label.
    async fn wait_settled(&self, count: usize) -> Value {
        let api = self.cluster.api(0);
        wait_for(&format!("{count} voters and one label"), TIMEOUT, || async {
            let status = api.get_json("/cluster").await?;
            let is_settled = |node: &Value| {
                let pod = self
                    .kubernetes
                    .get(&format!("pods/{}", node["name"].as_str().expect("a name")));
                let has_label = pod["metadata"]["labels"]["peat-gateway/leader"] == "true";
                let leads = node["node_id"] == status["leader"];
                node["voter"] == true && node["reachable"] == true && has_label == leads
            };
            let nodes = status["nodes"].as_array().expect("nodes");
            let settled = nodes.len() == count
                && nodes.iter().all(is_settled)
                && status["joint"] == false
                && status["leader"].is_string()
                && self.kubernetes.get(RECORD)["data"]["cluster-id"] == status["cluster_id"];
            if settled { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }
}

#[test]
fn members_follow_the_stateful_set_and_nothing_acknowledged_is_lost() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut set = Set::prepare().await;
        set.scale(3);
        set.start(0..2);
        set.wait_contains(0, "/readyz", "waiting for gw-2").await;
        set.start(2..3);
        let bootstrapped = set.wait_settled(3).await;
        let mut load = Load::start(&set.cluster.api(0), 1).await;

        // The bootstrap node loses its volume while the API server rejects its token. The new node joins, but isn't
        // ready until it is a voter.
        certificates::write(set.cluster.directory(), "token", "expired");
        set.lose_volume(0);
        set.start(0..1);
        set.wait_contains(0, "/readyz", "is not a voter yet").await;
        certificates::write(set.cluster.directory(), "token", TOKEN);
        set.wait_settled(3).await;

        set.scale(5);
        set.start(3..5);
        set.wait_settled(5).await;

        // The leader removes a pod that died. The other surplus pods are a majority, so they leave before they stop.
        set.cluster.nodes[4].kill();
        set.scale(1);
        set.wait_settled(4).await;
        set.stop(1..4).await;
        set.wait_settled(1).await;

        // The volumes were retained, and still contain the removed nodes' data.
        set.scale(3);
        set.start(1..3);
        let grown = set.wait_settled(3).await;
        assert_eq!(grown["cluster_id"], bootstrapped["cluster_id"]);
        assert!(set.cluster.nodes[1].data.join("removed/db").is_dir());
        load.stop_writing().await;

        set.scale(0);
        set.stop(0..3).await;
        set.scale(3);
        set.start(0..3);
        assert_eq!(set.wait_settled(3).await["membership"], grown["membership"]);
        assert!(load.acknowledged() > 0);
        load.check(&set.cluster.api(2)).await;
    });
}

#[test]
fn a_rollout_waits_while_a_pod_is_down_and_so_does_a_pod_that_it_already_deleted() {
    const PARTITION: &str = "/spec/updateStrategy/rollingUpdate/partition";
    const GRACE_PERIOD: &str = "/metadata/deletionGracePeriodSeconds";
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut set = Set::prepare().await;
        set.scale(3);
        set.report_ready(0..3, "old");
        set.start(0..3);
        set.wait_settled(3).await;
        let metadata = json!({ "annotations": { "peat-gateway/guard-rollouts": "true" } });
        let status = json!({ "currentRevision": "old", "updateRevision": "old" });
        set.kubernetes.patch(SET, json!({ "metadata": metadata, "status": status }));

        // The machine of pod 0 loses power, and Kubernetes hasn't noticed yet.
        set.cluster.nodes[0].kill();
        set.wait_field(SET, PARTITION, json!(3), 1..3).await;
        set.wait_field("pods/gw-0", "/status/conditions/0/status", json!("False"), 1..3).await;

        // The pod that is down gets the new template first.
        set.kubernetes.patch(SET, json!({ "status": { "updateRevision": "new" } }));
        set.wait_field("pods/gw-0", GRACE_PERIOD, json!(60), 1..3).await;
        assert_eq!(set.kubernetes.get(SET)["status"]["currentRevision"], "new");
        set.wait_contains(1, "/health", "restarting gw-2 would lose the quorum: gw-0 is down")
            .await;
        set.wait_contains(1, "/metrics", "peat_rollout_waiting 1").await;

        // A pod that was deleted before the partition was raised keeps voting until the other pod is back.
        let deleted = json!({ "metadata": { "deletionGracePeriodSeconds": 600 } });
        set.kubernetes.patch("pods/gw-2", deleted);
        set.cluster.nodes[2].terminate();
        set.cluster.nodes[2].wait_logged("delaying shutdown to keep the quorum").await;
        set.wait_field("pods/gw-2", "/status/conditions/0/status", json!("False"), 1..2).await;
        set.cluster.api(1).create("/orgs", &json!({ "org_id": "acme", "display_name": "A" })).await;
        set.start(0..1);
        set.report_ready(0..2, "old");
        assert!(set.cluster.nodes[2].wait_exit(TIMEOUT).await.success());

        set.start(2..3);
        set.wait_field(SET, PARTITION, json!(0), 0..3).await;
        set.wait_contains(1, "/metrics", "peat_rollout_waiting 0").await;
    });
}

#[test]
fn a_pod_that_is_replaced_while_it_is_marked_as_down_causes_no_error() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut set = Set::prepare().await;
        set.scale(3);
        set.report_ready(0..3, "old");
        set.start(0..3);
        set.wait_settled(3).await;
        let pod = json!({ "metadata": { "uid": "first" }, "stalePatches": 0 });
        set.kubernetes.patch("pods/gw-0", pod);
        let metadata = json!({ "annotations": { "peat-gateway/guard-rollouts": "true" } });
        let status = json!({ "currentRevision": "old", "updateRevision": "old" });
        set.kubernetes.patch(SET, json!({ "metadata": metadata, "status": status }));
        set.cluster.nodes[0].kill();
        wait_for("several rejected patches", TIMEOUT, || {
            let count = set.kubernetes.get("pods/gw-0")["stalePatches"].as_u64();
            std::future::ready(if count > Some(4) { Ok(()) } else { Err(count) })
        })
        .await;
        for pod in 1..3 {
            set.wait_contains(
                pod,
                "/metrics",
                "peat_kubernetes_failing{duty=\"kubernetes_rollout\"} 0",
            )
            .await;
        }
    });
}

#[test]
fn pods_that_lost_every_volume_bootstrap_no_second_cluster_until_an_operator_allows_it() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut set = Set::prepare().await;
        set.scale(1);
        set.start(0..1);
        let first = set.wait_settled(1).await;
        certificates::write(set.cluster.directory(), "token", "expired");
        set.wait_contains(0, "/health", "could not get pods/gw-0").await;
        set.wait_contains(0, "/metrics", "peat_kubernetes_failing{duty=\"kubernetes_label\"} 1")
            .await;
        set.lose_volume(0);
        set.start(0..1);
        set.wait_contains(0, "/readyz", "returned 401").await;
        certificates::write(set.cluster.directory(), "token", TOKEN);
        set.wait_contains(0, "/readyz", first["cluster_id"].as_str().expect("an id")).await;
        set.kubernetes.put(RECORD, json!({}));
        assert_ne!(set.wait_settled(1).await["cluster_id"], first["cluster_id"]);
    });
}

#[test]
fn an_empty_pod_that_saw_the_last_member_reports_the_remedy_once_that_member_is_gone() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut set = Set::prepare().await;
        set.scale(3);
        set.start(0..3);
        let bootstrapped = set.wait_settled(3).await;
        // The other two are a quorum, so pod 1 may not have received the log yet. Without it, it knows no members.
        let survivor = set.cluster.api(1);
        wait_for("pod 1 to be ready", TIMEOUT, || survivor.get_json("/readyz")).await;
        set.lose_volume(0);
        set.lose_volume(2);
        set.start(0..1);
        // Pod 1 still responds, but can't add a member without a quorum.
        set.wait_contains(0, "/readyz", "this node is waiting for").await;
        set.lose_volume(1);
        let cluster = bootstrapped["cluster_id"].as_str().expect("an id");
        set.wait_contains(0, "/readyz", &format!("a member of cluster {cluster}")).await;
    });
}

#[test]
fn settings_that_conflict_with_a_stateful_set_are_rejected() {
    let line = "config check --stateful-set gw --expect 3 --trusted-proxy-names 127.0.0.0/8";
    let stderr = cli::run(&line.split(' ').collect::<Vec<_>>()).failed(78);
    for advice in
        ["set PEAT_DISCOVER", "set PEAT_KUBERNETES_URL", "unset PEAT_EXPECT", "not a host name"]
    {
        assert!(stderr.contains(advice), "{stderr}");
    }
}

#[test]
fn the_command_line_finds_the_node_of_its_container_by_the_nodes_own_variables() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        let files = tempfile::tempdir().expect("a directory");
        TestCa::new("API").sign_for(&["gateway.test".to_owned()], 2100).write(files.path());
        let own = files.path().join(CERT);
        let other = cluster.directory().join(CERT);
        cluster.set("PEAT_TLS_CERT", text(&own));
        cluster.set("PEAT_TLS_KEY", text(&files.path().join(KEY)));
        let bind = format!("0.0.0.0:{}", cluster.nodes[0].http_port);
        let run = |line: &str, certificate: &std::path::Path| {
            let mut command = command();
            command.args(line.split(' ')).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
            command.env("PEAT_GATEWAY_BIND", &bind).env("PEAT_TLS_CERT", certificate);
            cli::finish(command)
        };
        run("ready", &own).failed(1);
        cluster.start_all();
        wait_for("the health check", TIMEOUT, || async {
            let ended = run("ready", &own);
            if ended.code == 0 { Ok(()) } else { Err(ended) }
        })
        .await;
        assert_eq!(run("cluster status -o json", &own).json()["nodes"][0]["name"], "node-1");
        assert!(run("cluster status", &other).failed(6).contains("PEAT_TLS_CERT"));
    });
}

#[test]
fn a_proxy_is_trusted_by_its_name_and_its_neighbor_is_not() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_TRUSTED_PROXY_NAMES", "localhost");
        cluster.start_all();
        cluster.wait_ready().await;
        for (proxy, status) in [([127, 0, 0, 1], 200), ([127, 0, 0, 2], 403)] {
            let api = Api::from_address(vec![cluster.nodes[0].url()], proxy.into());
            wait_for("the response to a forwarded request", TIMEOUT, || async {
                let response =
                    api.send(Method::GET, "/orgs", None, &[("x-forwarded-proto", "https")]).await?;
                if response.status == status { Ok(()) } else { Err(response.body) }
            })
            .await;
        }
    });
}
