"""A second release that sets the values that most charts have."""

import json

from machines import wait_for
from release import merged

RESTRICTED = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
BUSYBOX = {"image": "localhost/busybox:1", "securityContext": RESTRICTED, "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}]}
VALUES = {
    "replicas": 1,
    # The machine that `affinity` selects may also run a pod of the first release, and needs room for the test pod.
    "resources": {"requests": {"cpu": "100m"}},
    "nameOverride": "hub",
    "fullnameOverride": "a-name-that-is-much-too-long-for-the-pods-of-a-stateful-set-and-its-jobs",
    "serviceAccount": {"create": False, "name": "existing"},
    "global": {"openshift": True},
    # These are IDs that OpenShift would assign.
    "podSecurityContext": {"runAsUser": 1000680000, "fsGroup": 1000680000},
    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node0"]}]}]}}},
    "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    "extraVolumes": [{"name": "scratch", "emptyDir": {}}],
    "extraInitContainers": [BUSYBOX | {"name": "prepare", "command": ["/busybox", "touch", "/scratch/prepared"]}],
    "extraContainers": [BUSYBOX | {"name": "sidecar", "command": ["/busybox", "sh", "-c", "trap exit TERM; /busybox sleep 3600 & wait"]}],
}


def usual_values(site):
    (site.root / "usual.json").write_text(json.dumps(merged(site.initial_values, VALUES)))
    release = "usual chart/peat-gateway --namespace usual --values usual.json"
    site.shell("kubectl create namespace usual\n"
               "kubectl label namespace usual pod-security.kubernetes.io/enforce=restricted\n"
               "kubectl --namespace usual create serviceaccount existing\n"
               f"helm install {release} --wait\n"
               "helm test usual --namespace usual")
    # The pod needs its Role to set this label.
    [pod] = wait_for("the leader label", lambda: site.get("pods --namespace usual --selector peat-gateway/leader=true")["items"])
    assert (pod["spec"]["nodeName"], pod["spec"]["serviceAccountName"]) == ("node0", "existing"), pod["spec"]
    inside = f"kubectl --namespace usual exec {pod['metadata']['name']}"
    site.shell(f"{inside} -- peat-gateway cluster status\n{inside} --container sidecar -- /busybox ls /scratch/prepared")
    assert "can't be renamed" in site.shell(f"helm upgrade {release} --set fullnameOverride=other", fails=True)
    site.shell("helm uninstall usual --namespace usual")
    wait_for("the claim to be deleted", lambda: not site.get("pvc --namespace usual")["items"])
    site.shell("kubectl --namespace usual get serviceaccount existing\nkubectl delete namespace usual --wait=false")
