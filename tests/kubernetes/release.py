"""The Helm release on the test cluster, from an operator's point of view."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from machines import Machines, wait_for

MANUAL = Path("docs/operations/kubernetes.md")
ROLLOUTS = Path("docs/operations/rollouts.md")
HOST = "peat-gateway.peat.svc"
NODE_PODS = "pods --selector app.kubernetes.io/component=node"
# As in the manual, a `--set` lasts only until the next upgrade. `Release.keep` makes a value last.
UPGRADE = "helm upgrade --install peat-gateway chart/peat-gateway --values values.yaml"


def manual_blocks(language: str = "sh") -> dict[tuple[str, int], str]:
    """Returns the manual's blocks in one language, keyed by heading and index within that section."""
    sections = re.split(r"^##+ (.*)\n", MANUAL.read_text() + ROLLOUTS.read_text(), flags=re.M)
    return {(heading, number): block
            for heading, text in zip(sections[1::2], sections[2::2])
            for number, block in enumerate(re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S))}


def example(heading: str, block: int = 0) -> dict:
    """Returns the values in a YAML block of the manual."""
    return yaml.safe_load(manual_blocks("yaml")[heading, block])


def merged(values: dict, changes: dict) -> dict:
    """Returns `values` with `changes`, as an operator would edit the file. None removes a key."""
    result = dict(values)
    for key, change in changes.items():
        if change is None:
            result.pop(key, None)
        else:
            result[key] = merged(result.get(key, {}), change) if isinstance(change, dict) else change
    return result


class Release(Machines):
    def __init__(self, root, binary):
        super().__init__(root)
        self.binary = binary
        self.blocks = manual_blocks()
        self.blocks_not_run = set(self.blocks)
        self.initial_values = yaml.safe_load((root / "values.yaml").read_text())

    def keep(self, changes: dict, folder: str = ".") -> None:
        """Edits values.yaml, so that every later upgrade has these values. None removes a key."""
        file = self.root / folder / "values.yaml"
        file.write_text(yaml.safe_dump(merged(yaml.safe_load(file.read_text()), changes)))

    def change(self, changes: dict) -> None:
        """Edits values.yaml, and applies it as the manual does."""
        self.keep(changes)
        self.manual("Change values")

    def reset_values(self) -> None:
        """Removes everything that scenarios have added to values.yaml, for a new installation."""
        (self.root / "values.yaml").write_text(yaml.safe_dump(self.initial_values))

    @contextmanager
    def second_release(self, namespace: str, values: dict) -> Iterator[str]:
        """Prepares a namespace and a folder of that name, with a values.yaml for one small pod, and deletes the namespace.

        Yields shell commands after which the manual's blocks and UPGRADE apply to that namespace.
        """
        folder = self.root / namespace
        folder.mkdir()
        (folder / "chart").symlink_to(self.root / "chart")
        small = merged(self.initial_values, {"replicas": 1, "resources": {"requests": {"cpu": "100m"}}})
        (folder / "values.yaml").write_text(yaml.safe_dump(merged(small, values)))
        enter = f"cd {folder}; export KUBECONFIG={folder}/kubeconfig"
        self.shell(f"cp kubeconfig {folder}; {enter}; kubectl config set-context --current --namespace {namespace}\n"
                   f"kubectl create namespace {namespace}\n"
                   f"kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted")
        yield enter
        self.shell(f"kubectl delete namespace {namespace} --wait=false")

    def manual(self, heading, block=0, before="", **options):
        """Runs a block of the manual verbatim. `before` sets the variables that the manual leaves to the reader."""
        return self.shell(f"{before}\n{self.block(heading, block)}", **options)

    def block(self, heading, block=0):
        """Returns a block of the manual, for the caller to run."""
        self.blocks_not_run.discard((heading, block))
        return self.blocks[heading, block]

    def health(self):
        return self.shell(f'curl --silent --max-time 10 --cacert ca.crt https://{HOST}:8080/health '
                          '--header "Authorization: Bearer $(cat admin-token)"')

    def cli_text(self, line):
        """Runs the CLI against the Service and returns its output."""
        return self.shell(f"'{self.binary}' {line} --url https://{HOST}:8080 --ca ca.crt --token-file admin-token")

    def cli(self, line):
        return json.loads(self.cli_text(f"{line} --output json"))

    def leader(self):
        def find():
            return [node["name"] for node in self.cli("cluster status")["nodes"] if node["role"] == "leader"]

        return wait_for("a leader", find)[0]

    def machine_of(self, pod):
        return int(self.get(f"pod {pod}")["spec"]["nodeName"].removeprefix("node"))

    def folder_of(self, claim):
        return self.root / "volumes" / self.get(f"pvc {claim}")["spec"]["volumeName"]

    def mesh_endpoints(self):
        slices = self.get("endpointslices --selector kubernetes.io/service-name=peat-gateway-mesh")["items"]
        return [endpoint["targetRef"]["name"] for part in slices for endpoint in part["endpoints"] or []]

    def settled(self, replicas=3):
        """Waits until every pod is a ready voter, there are no other members, and the mesh Service routes to the leader."""
        def probe():
            pods = self.get("statefulset peat-gateway")["status"]
            assert pods["replicas"] == pods.get("readyReplicas") == replicas, pods
            status = self.cli("cluster status")
            members = sorted((node["name"], node["voter"], node["reachable"]) for node in status["nodes"])
            assert members == [(f"peat-gateway-{ordinal}", True, True) for ordinal in range(replicas)], members
            assert self.mesh_endpoints() == [self.leader()], "the leader is not the mesh Service's only endpoint"
            return status

        return wait_for(f"{replicas} voters", probe)

    @contextmanager
    def load(self, may_fail=False):
        """Runs background load. No acknowledged write may be lost, and no request may fail unless `may_fail` is set."""
        script = Path(__file__).resolve().with_name("load.py")
        clients = subprocess.Popen([*self.enter(), sys.executable, script, HOST, "ca.crt", "admin-token"],
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert clients.stdout.readline() == "running\n"
        try:
            yield
        finally:
            report = clients.communicate()[0]
        result = json.loads(report)
        print(f"    {result['answered']} requests succeeded, {len(result['failed'])} failed")
        assert not result["lost"] and (may_fail or not result["failed"]), result

    def probe_pod(self, namespace, name):
        """Starts a busybox pod labeled app.kubernetes.io/name=`name`, and returns the prefix for running commands in it."""
        security = {"runAsNonRoot": True, "runAsUser": 1000, "allowPrivilegeEscalation": False,
                    "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
        self.apply({"apiVersion": "v1", "kind": "Pod",
                    "metadata": {"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/name": name}},
                    "spec": {"terminationGracePeriodSeconds": 0, "nodeName": "node0",
                             "containers": [{"name": name, "image": "localhost/busybox:1", "securityContext": security}]}})
        self.shell(f"kubectl --namespace {namespace} wait --for=condition=Ready pod/{name} --timeout=5m")
        return f"kubectl --namespace {namespace} exec {name} -- /busybox"
