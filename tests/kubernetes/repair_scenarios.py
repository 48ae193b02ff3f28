"""Deployments that repair a cluster without a quorum. Each has its own namespace, and leaves the main release alone."""

import json

from gitops_scenarios import rendered
from machines import NODES, wait_for
from release import NODE_PODS, UPGRADE, Release
from rollout_scenarios import PODS, REJECTED, STATUS

THREE_SMALL_PODS = {"replicas": 3, "spread": "preferred", "resources": {"requests": {"memory": "256Mi"}}}
REPAIR = "Repair a cluster that is down"
GATEWAY = "kubectl exec peat-gateway-0 -- peat-gateway"


def statuses(site: Release, namespace: str) -> list[dict]:
    return [pod["status"] for pod in site.get(f"{NODE_PODS} --namespace {namespace}")["items"]]


def wait_all_rejected(site: Release, namespace: str) -> None:
    def exit_codes() -> list[int | None]:
        containers = [container for status in statuses(site, namespace) for container in status.get("containerStatuses", [])]
        return [container["lastState"].get("terminated", {}).get("exitCode") for container in containers]

    wait_for("all pods to reject the setting", lambda: exit_codes() == [78] * 3)


def wait_phases(site: Release, namespace: str, phases: list[str]) -> None:
    wait_for(f"the pods to be {phases}", lambda: sorted(status["phase"] for status in statuses(site, namespace)) == phases)


def repaired_cluster(site: Release, namespace: str, enter: str) -> str:
    """Asserts that all pods are updated and ready. Returns the cluster's ID, once the ConfigMap has it too."""
    status = site.get(f"statefulset peat-gateway --namespace {namespace}")["status"]
    assert status.get("readyReplicas") == status.get("updatedReplicas") == 3, status
    cluster = json.loads(site.shell(f"{enter}; {GATEWAY} cluster status --output json"))
    assert sorted(node["name"] for node in cluster["nodes"] if node["voter"]) == PODS, cluster
    record = f"configmap peat-gateway-cluster --namespace {namespace}"
    wait_for("the cluster's ID", lambda: site.get(record).get("data") == {"cluster-id": cluster["cluster_id"]})
    return cluster["cluster_id"]


def repair_rejected_setting(site: Release) -> None:
    namespace = "rejected"
    with site.second_release(namespace, THREE_SMALL_PODS) as enter:
        site.shell(f"{enter}; {UPGRADE} {REJECTED}")
        wait_all_rejected(site, namespace)
        site.manual(REPAIR, before=enter)
        cluster = repaired_cluster(site, namespace, enter)

        # Forcing a rollout updates every pod, here with a template that stops them. A rollback repairs that.
        site.shell(f"{enter}; {UPGRADE} {REJECTED}")
        site.manual("Force a rollout", before=enter)
        site.manual("Force a rollout", 1, before=enter)
        wait_all_rejected(site, namespace)
        site.manual("Recover from a bad configuration", before=enter)
        assert repaired_cluster(site, namespace, enter) == cluster


def repair_unschedulable(site: Release) -> None:
    namespace = "unschedulable"
    machine = f"node{NODES - 1}"
    with site.second_release(namespace, THREE_SMALL_PODS | {"nodeSelector": {"kubernetes.io/hostname": machine}}) as enter:
        # The one pod that runs keeps the others off its machine, even once they no longer require that themselves.
        site.shell(f"{enter}; {UPGRADE} --set spread=required")
        wait_phases(site, namespace, ["Pending", "Pending", "Running"])
        site.manual(REPAIR, before=enter)
        cluster = repaired_cluster(site, namespace, enter)
        site.shell(f"{enter}; {GATEWAY} org create acme --display-name Acme")

        # The pods pause rollouts as they stop, and none is left to resume them.
        site.shell(f"{enter}; kubectl taint node {machine} reserved:NoSchedule; kubectl delete pod {PODS[0]}")
        stateful_set = f"statefulset peat-gateway --namespace {namespace}"
        wait_for("a pause", lambda: site.get(stateful_set)["spec"]["updateStrategy"]["rollingUpdate"]["partition"] == 3)
        site.shell(f"{enter}; kubectl delete pod {PODS[1]} {PODS[2]}")
        wait_phases(site, namespace, ["Pending"] * 3)
        site.keep({"tolerations": [{"key": "reserved", "operator": "Exists"}]}, namespace)
        site.manual(REPAIR, before=enter)
        assert repaired_cluster(site, namespace, enter) == cluster
        site.shell(f"{enter}; {GATEWAY} org get acme; kubectl taint node {machine} reserved-")


def repair_without_helm(site: Release) -> None:
    namespace = "applied"
    with site.second_release(namespace, THREE_SMALL_PODS) as enter:
        site.shell(f"{enter}; {rendered(REJECTED, namespace)} | kubectl apply --filename -")
        wait_all_rejected(site, namespace)
        site.shell(f"{enter}; {rendered('', namespace)} | kubectl apply --filename -; {STATUS} --timeout=5m")
        repaired_cluster(site, namespace, enter)


ALL = [repair_rejected_setting, repair_unschedulable, repair_without_helm]
