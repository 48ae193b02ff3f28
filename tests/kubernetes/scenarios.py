"""Operational procedures and failures on Kubernetes. Each scenario ends with three healthy pods."""

import json
import os
import subprocess
import time
from pathlib import Path

import gitops_scenarios
import namespace_scenarios
import repair_scenarios
import rollout_scenarios as rollouts
from machines import OUTSIDE, address, wait_for
from release import HOST, NODE_PODS, UPGRADE, example
from values_scenario import usual_values


def install(site):
    site.manual("Install")
    site.manual("Reach the API")
    site.settled()
    assert "violates PodSecurity" in site.shell("kubectl run unrestricted --image localhost/busybox:1", fails=True)
    assert "peat-gateway-2" in site.manual("Runbooks")
    assert site.cli("org list") == [], "helm test did not delete its organization"
    site.cli("org create acme --display-name Acme")


def restart(site):
    with site.load():
        site.manual("Upgrade and restart", 1)
        site.settled()


def delete_leader(site):
    with site.load():
        site.shell(f"kubectl delete pod {site.leader()}")
        site.settled()


def lost_volume(site):
    before = site.settled()
    with site.load():
        site.manual("A volume is lost or damaged", before="POD=peat-gateway-0")
        # The disruption budget allows the next eviction as soon as the new pod is ready, so it must be a voter by then.
        site.shell("kubectl delete pod peat-gateway-1")
        after = site.settled()
    assert after["cluster_id"] == before["cluster_id"]
    assert len({node["node_id"] for node in before["nodes"] + after["nodes"]}) == 4


def pod_ids(site):
    return [pod["metadata"]["uid"] for pod in site.get(NODE_PODS)["items"]]


def scale(site):
    before = pod_ids(site)
    with site.load():
        site.change({"replicas": 5})
        site.settled(5)
        assert "no quorum" in site.shell(f"{UPGRADE} --set replicas=1", fails=True)
        site.cli("cluster transfer --to peat-gateway-4")
        site.change({"replicas": 3})
        site.settled(3)
        assert pod_ids(site) == before, "scaling restarted pods"
        # kubectl bypasses the chart's guard on scaling. Scaling up again reuses the volumes of removed nodes.
        site.shell("kubectl scale statefulset peat-gateway --replicas 1")
        site.settled(1)
        site.shell(f"{UPGRADE} --force-conflicts")
        site.settled(3)
    assert not any(pod["status"]["containerStatuses"][0]["restartCount"] for pod in site.get(NODE_PODS)["items"])


def grow_volumes(site):
    def sizes():
        claims = [site.get(f"pvc data-peat-gateway-{ordinal}") for ordinal in range(3)]
        claims += site.get("statefulset peat-gateway")["spec"]["volumeClaimTemplates"]
        return {claim["spec"]["resources"]["requests"]["storage"] for claim in claims}

    # An earlier `kubectl rollout restart` has left an annotation in the template, which a new StatefulSet would lack.
    site.shell("kubectl patch statefulset peat-gateway --patch "
               "'spec: {template: {metadata: {annotations: {kubectl.kubernetes.io/restartedAt: null}}}}'; " + rollouts.STATUS)
    wait_for("all pods to have the chart's template", lambda: not rollouts.outdated_pods(site))
    site.settled()
    before = pod_ids(site)
    site.keep({"persistence": {"size": "20Gi"}})
    assert "#grow-the-volumes" in site.manual("Change values", fails=True)
    with site.load():
        site.manual("Grow the volumes", before="SIZE=20Gi")
        site.settled()
    assert sizes() == {"20Gi"}
    # Later scenarios expect the default size in the template. The claims stay as they are.
    site.shell("kubectl delete statefulset peat-gateway --cascade=orphan")
    site.change({"persistence": None})
    site.settled()
    assert pod_ids(site) == before, "replacing the StatefulSet restarted pods"


def drain(site):
    first, second = (site.machine_of(f"peat-gateway-{ordinal}") for ordinal in (0, 1))
    with site.load():
        # All machines are cordoned, so that the first evicted pod can't be scheduled again.
        site.shell("kubectl cordon --selector kubernetes.io/os=linux")
        site.manual("Drain a machine", before=f"NODE=node{first}")
        assert "disruption budget" in site.shell(f"kubectl drain node{second} --timeout 12s", fails=True)
        site.shell("kubectl uncordon --selector kubernetes.io/os=linux")
        site.settled()


def cut_leaders_power(site):
    """Powers off the leader's machine, never the control plane's, and returns the pod and the machine."""
    pod = next(pod for pod in ("peat-gateway-0", "peat-gateway-1") if site.machine_of(pod))
    site.cli(f"cluster transfer --to {pod}")
    site.settled()
    machine = site.machine_of(pod)
    site.power_off(machine)
    began = time.monotonic()
    wait_for("another mesh endpoint", lambda: (found := site.mesh_endpoints()) and pod not in found)
    print(f"    the mesh Service routed to the new leader {time.monotonic() - began:.1f} s after the power cut")
    return pod, machine


def lost_machine(site):
    with site.load(may_fail=True):
        pod, machine = cut_leaders_power(site)
        site.manual("A machine never comes back", before=f"NODE=node{machine} POD={pod}")
        site.settled()
    site.power_on(machine)


def mesh(site):
    site.manual("File sinks and backups")
    site.keep(example("File sinks and backups"))
    site.keep(example("Devices"))
    site.change({"mesh": {"advertise": [f"{address(0)}:31204"]}})
    site.settled()
    site.cli("sink create --org acme --file stream")
    formations = ("alpha", "bravo")
    for name in formations:
        [advertised] = site.cli(f"formation create {name} --org acme --policy open")["mesh_addresses"]
        (site.root / name).write_text(site.cli_text(f"formation credentials {name} --org acme"))
        device = f"mesh-node --name {name} --credentials {name} --rate 5 --documents 5 --bind {address(OUTSIDE)}:0"
        with open(site.root / f"{name}.log", "w") as log:
            subprocess.Popen([*site.enter(OUTSIDE), site.binary, *device.split(), "--peer", f"peat-gateway@{advertised}"],
                             stdout=log, stderr=subprocess.STDOUT)
    sink = site.folder_of("peat-sinks") / "acme/stream"

    def events():
        return [json.loads(line) for file in sink.glob("*.ndjson") for line in file.read_text().split("\n")[:-1]]

    def changes_arrive(after):
        def count(name):
            return len({event["sequence"] for event in events() if event["app_id"] == name})

        began, before = time.monotonic(), {name: count(name) for name in formations}
        wait_for(f"changes after {after}", lambda: all(count(name) >= before[name] + 10 for name in formations))
        print(f"    10 more changes from each device reached the sink {time.monotonic() - began:.1f} s after {after}")

    changes_arrive("the start")
    site.cli("cluster transfer")
    changes_arrive("a transfer")
    site.shell(f"kubectl delete pod {site.leader()}")
    changes_arrive("the leader's pod was deleted")
    site.settled()
    _, machine = cut_leaders_power(site)
    changes_arrive("the power cut")
    site.power_off(OUTSIDE)
    site.boot(OUTSIDE)
    site.power_on(machine)
    site.settled()
    sequences = {event["sequence"] for event in events()}
    assert sequences == set(range(1, max(sequences) + 1)), "the sink's files have a gap"


def network(site):
    site.shell("kubectl create namespace ingress; kubectl --namespace ingress wait --for=create serviceaccount/default")
    proxy, stranger = site.probe_pod("ingress", "traefik"), site.probe_pod("ingress", "stranger")
    neighbour = site.probe_pod("peat", "neighbour")
    site.change(example("Behind an ingress"))

    def connect(pod, port, **options):
        target = site.get("pod peat-gateway-0")["status"]["podIP"]
        site.shell(f"{pod} nc -w 3 {target} {port} -e /busybox true", **options)
        return True

    for pod in (proxy, neighbour):
        wait_for("the API's port", lambda: connect(pod, 8080))
    closed = [(stranger, 8080), (proxy, 7400), (neighbour, 7400)]
    for pod, port in closed:
        connect(pod, port, fails=True)
    service = site.get("service peat-gateway")["spec"]["clusterIP"]
    forwarded = (f"wget -O - http://{service}:8080/orgs --header 'X-Forwarded-Proto: https' "
                 '--header "Authorization: Bearer $(cat admin-token)"')
    wait_for("the proxy to be trusted", lambda: "acme" in site.shell(f"{proxy} {forwarded}"))
    assert "403" in site.shell(f"{neighbour} {forwarded}", fails=True)
    # Without the policy the same connections succeed, so the policy was what blocked them.
    site.shell(f"{UPGRADE} --set networkPolicy.enabled=false")
    for pod, port in closed:
        wait_for("an open port", lambda: connect(pod, port))

    site.shell("kubectl delete pod neighbour; kubectl --namespace ingress delete pods --all")
    api_server = {"to": [{"ipBlock": {"cidr": f"{address(0)}/32"}}], "ports": [{"port": 6443}]}
    site.change({"tls": None, "ingress": None, "networkPolicy": {"egress": [api_server]}})
    site.manual("Reach the API")
    site.settled()


def lost_quorum(site):
    before = site.settled()
    shown = site.manual("A majority of the volumes is lost", 0, before="SURVIVOR=1")
    accepted = shown.split("--i-accept-data-loss=")[1][:12]
    site.manual("A majority of the volumes is lost", 1, before=f"SURVIVOR=1 HASH={accepted} LOST='0 2'")
    assert site.settled()["cluster_id"] != before["cluster_id"]
    site.cli("org get acme")


def restore(site):
    site.manual("File sinks and backups")
    site.change(example("File sinks and backups"))
    site.shell("kubectl exec peat-gateway-0 -- peat-gateway api-token create prometheus --role monitor --valid-for 365d > old.token")
    site.manual("File sinks and backups", 1)
    cluster = site.settled()["cluster_id"]
    site.shell(f"kubectl delete pvc --selector app.kubernetes.io/component=node --wait=false; kubectl delete {NODE_PODS}")
    wait_for("the empty pods to refuse to bootstrap a second cluster",
             lambda: cluster in site.shell("kubectl exec peat-gateway-0 -- peat-gateway ready", fails=True))
    site.manual("Restore a backup")
    site.settled()
    site.manual("Restore a backup", 1)
    scrape = f"curl --silent --show-error --fail --cacert ca.crt https://{HOST}:8080/metrics --oauth2-bearer"
    assert "401" in site.shell(f'{scrape} "$(cat old.token)"', fails=True)
    wait_for("the new scrape token to work",
             lambda: site.shell(f'{scrape} "$(kubectl get secret peat-metrics --output jsonpath={{.data.token}} | base64 -d)"'))
    site.cli("org get acme")


def uds(site):
    definition = Path(os.environ.get("PACKAGE_SCHEMAS", ""), "packages.crd.yaml").resolve()
    if not definition.exists():
        return "the PACKAGE_SCHEMAS directory doesn't contain UDS Core's packages.crd.yaml"
    values = Path("bundle/values.yaml").read_text().replace("###ZARF_VAR_DOMAIN###", "uds.example")
    site.shell(f"kubectl create --filename '{definition}'; kubectl wait --for=condition=Established crd/packages.uds.dev")
    site.shell("helm template uds chart/peat-gateway --values - --show-only templates/uds-package.yaml "
               "--show-only templates/statefulset.yaml | kubectl create --dry-run=server --filename -", input=values)


def reinstall(site):
    before = site.settled()
    site.manual("Uninstall")
    site.manual("Change values")
    site.manual("Reach the API")
    assert site.settled()["cluster_id"] == before["cluster_id"]


# The selectable scenarios; `install` always runs first.
ALL = [restart, rollouts.pod_down, rollouts.rejected_value, rollouts.overlapping_rollouts, rollouts.machine_down,
       rollouts.forced_rollout, delete_leader, lost_volume, scale, grow_volumes, drain, lost_machine, mesh, network, lost_quorum, restore,
       uds, reinstall, usual_values, *namespace_scenarios.ALL, *repair_scenarios.ALL, *gitops_scenarios.ALL,
       rollouts.without_kubernetes_api, rollouts.upgrade]
