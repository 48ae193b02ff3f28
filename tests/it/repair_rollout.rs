//! `repair-rollout`, which the chart runs with a deployment. Its decisions are tested against a model, in its module.

use serde_json::{Value, json};

use crate::support;
use crate::support::certificates::{self, TestCa};
use crate::support::cli::{self, CommandOutput, text};
use crate::support::kubernetes_mock::{KubernetesMock, NAMESPACE, TOKEN};

const SET: &str = "statefulsets/gw";
const WAITING_JOB: &str = "jobs/gw-wait";
const PODS: [&str; 3] = ["pods/gw-0", "pods/gw-1", "pods/gw-2"];

/// Returns a paused StatefulSet with a new template, whose pods all have the old one and this status.
async fn paused(status: Value) -> KubernetesMock {
    let kubernetes = KubernetesMock::start().await;
    let annotations = json!({
        "peat-gateway/guard-rollouts": "true",
        "peat-gateway/rollouts-paused": "gw-0 is down",
        "peat-gateway/partition-before-pause": "0",
    });
    let set = json!({
        "metadata": { "annotations": annotations },
        "spec": { "replicas": 3, "updateStrategy": { "rollingUpdate": { "partition": 3 } } },
        "status": { "currentRevision": "old", "updateRevision": "new" },
    });
    kubernetes.put(SET, set);
    kubernetes.put(WAITING_JOB, json!({ "spec": { "suspend": true } }));
    for pod in PODS {
        let metadata = json!({ "labels": { "controller-revision-hash": "old" } });
        kubernetes.put(pod, json!({ "metadata": metadata, "status": status }));
    }
    kubernetes
}

fn unschedulable() -> Value {
    json!({ "conditions": [{ "type": "PodScheduled", "status": "False" }] })
}

/// Runs the command with the chart's arguments.
fn repair(kubernetes: &KubernetesMock, token: &str, timeout_s: u32) -> CommandOutput {
    let account = tempfile::tempdir().expect("a directory");
    certificates::write(account.path(), "namespace", NAMESPACE);
    certificates::write(account.path(), "token", token);
    certificates::write(account.path(), "ca.crt", &TestCa::new("kubernetes").pem);
    let line = format!(
        "--version repair-rollout --stateful-set=gw --resume-job=gw-wait --kubernetes-url={} --timeout-secs={timeout_s}",
        kubernetes.url
    );
    let mut arguments: Vec<_> = line.split(' ').collect();
    arguments.extend(["--kubernetes-account-dir", text(account.path())]);
    cli::run(&arguments)
}

fn deleted_count(kubernetes: &KubernetesMock) -> usize {
    let is_deleted =
        |pod: &&str| kubernetes.get(pod)["metadata"]["deletionGracePeriodSeconds"].is_u64();
    PODS.into_iter().filter(is_deleted).count()
}

#[test]
fn pods_that_never_had_a_quorum_are_replaced_despite_a_pause() {
    support::runtime().block_on(async {
        let kubernetes = paused(unschedulable()).await;
        let output = repair(&kubernetes, TOKEN, 60);
        assert_eq!(output.code, 0, "{output:?}");
        assert!(output.stdout.contains("replaced gw-0"), "{output:?}");
        assert_eq!(kubernetes.get(SET)["status"]["currentRevision"], "new");
        assert_eq!(deleted_count(&kubernetes), 3);
        assert_eq!(kubernetes.get(WAITING_JOB)["spec"]["suspend"], false);
    });
}

#[test]
fn a_cluster_with_a_quorum_is_left_alone() {
    support::runtime().block_on(async {
        let kubernetes =
            paused(json!({ "conditions": [{ "type": "Ready", "status": "True" }] })).await;
        let before = kubernetes.get(SET);
        assert_eq!(repair(&kubernetes, TOKEN, 60).code, 0);
        assert_eq!(kubernetes.get(SET), before);
        assert_eq!(deleted_count(&kubernetes), 0);
    });
}

#[test]
fn a_repair_that_gives_up_says_why_and_lets_helm_finish() {
    support::runtime().block_on(async {
        let kubernetes = paused(unschedulable()).await;
        assert!(repair(&kubernetes, "expired", 0).failed(1).contains("service account"));
        // This cluster has had a quorum, so it gets more time to recover than the command has.
        kubernetes.put("configmaps/gw-cluster", json!({ "data": { "cluster-id": "01" } }));
        assert!(repair(&kubernetes, TOKEN, 1).failed(1).contains("rollouts.md#force-a-rollout"));
        assert_eq!(deleted_count(&kubernetes), 0);
        assert_eq!(kubernetes.get(WAITING_JOB)["spec"]["suspend"], false);
    });
}
