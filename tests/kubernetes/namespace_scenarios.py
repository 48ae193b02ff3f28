"""Releases in namespaces of their own: under a quota and a policy, behind a load balancer, and moved to another."""

import json
import re
import subprocess

from machines import LIMIT_S, OUTSIDE, address, wait_for
from release import UPGRADE, example

# One gateway with the manual's resources, and exactly the room that the manual asks for.
QUOTA = "pods=2,requests.cpu=1100m,limits.cpu=2100m,requests.memory=2176Mi,limits.memory=2176Mi"
LOAD_BALANCER = "198.51.100.1"
# The manual's example allows only the first.
CLIENT, STRANGER = "192.0.2.10", "203.0.113.10"
SECRETS = ["kek", "admin-token", "cluster-token", "peer-tls", "api-tls"]


def label_policy(namespace):
    """Returns a policy that requires the label `team` on whatever is created or changed in the namespace."""
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": namespace}}
    rule = {"apiGroups": ["", "apps", "batch", "policy", "networking.k8s.io", "rbac.authorization.k8s.io"],
            "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
            "resources": ["pods", "secrets", "services", "configmaps", "serviceaccounts", "persistentvolumeclaims", "statefulsets",
                          "deployments", "jobs", "poddisruptionbudgets", "networkpolicies", "roles", "rolebindings"]}
    others = "!(object.metadata.name in ['default', 'kube-root-ca.crt']) && !object.metadata.name.startsWith('sh.helm.')"
    policy = {"matchConstraints": {"resourceRules": [rule]}, "matchConditions": [{"name": "chart", "expression": others}],
              "validations": [{"expression": "has(object.metadata.labels) && 'team' in object.metadata.labels",
                               "message": "needs the label team"}]}
    binding = {"policyName": namespace, "validationActions": ["Deny"],
               "matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}}
    return [head | {"kind": "ValidatingAdmissionPolicy", "spec": policy},
            head | {"kind": "ValidatingAdmissionPolicyBinding", "spec": binding}]


def governed_namespace(site):
    def storage_class():
        [claim] = site.get("statefulset peat-gateway --namespace governed")["spec"]["volumeClaimTemplates"]
        return claim["spec"]["storageClassName"]

    with site.second_release("governed", example("Governed namespaces") | {"global": {"storageClass": "test"}}) as enter:
        site.apply(*label_policy("governed"))
        site.shell(f"{enter}; kubectl create quota team --hard {QUOTA}")
        unlabeled = f"{enter}; kubectl create configmap unlabeled --dry-run=server"
        wait_for("the policy", lambda: "needs the label team" in site.shell(unlabeled, fails=True))
        wait_for("the quota", lambda: site.get("quota team --namespace governed")["status"].get("used"))
        site.manual("Change values", before=enter)
        site.shell(f"{enter}; helm test peat-gateway")
        assert storage_class() == "test"

        # The operator has lost the file. The upgrade's Jobs run beside the pod, and reissue a certificate.
        site.manual("Change values", 1, before=f"{enter}; rm values.yaml")
        changes = {"commonLabels": {"cost-center": "7"}, "global": {"storageClass": "other"}, "tls": {"api": {"dnsNames": ["a.example"]}}}
        site.keep(changes, "governed")
        assert "the volumes keep their class" in site.manual("Change values", before=enter)
        assert storage_class() == "test"
        labeled = site.get("secrets,pods --namespace governed --selector cost-center=7")["items"]
        assert sorted(one["kind"] for one in labeled) == ["Pod", *["Secret"] * 5], [one["metadata"]["name"] for one in labeled]
        site.shell("kubectl delete validatingadmissionpolicy,validatingadmissionpolicybinding governed")


def load_balancer(site):
    def service():
        return site.get("service peat-gateway --namespace balanced")

    def request(client, url, target, **options):
        """Sends a request from outside the cluster to the address `target`, and verifies the certificate for `url`."""
        return site.shell(f'{enter}; curl --fail --silent --show-error --max-time 3 --interface {client} --connect-to ::{target} '
                          f'--cacert ca.crt {url}/orgs --header "Authorization: Bearer $(cat admin-token)"', OUTSIDE, **options)

    def is_blocked(client):
        """Returns whether a connection to the node port is refused or times out."""
        return re.search(r"curl: \((7|28)\)", request(client, "https://localhost", node_port, fails=True))

    machine = address(1)
    node_port = f"{machine}:30443"
    with site.second_release("balanced", {"service": {"type": "NodePort", "nodePort": 30443, "externalTrafficPolicy": "Local"},
                                          "networkPolicy": None, "nodeSelector": {"kubernetes.io/hostname": "node1"}}) as enter:
        for client in CLIENT, STRANGER:
            site.shell(f"ip address add {client}/32 dev eth0", OUTSIDE)
            site.shell(f"ip route add {client} via {address(OUTSIDE)}", 1)
        site.shell(f"ip route add {LOAD_BALANCER} via {machine}", OUTSIDE)

        assert "the network policy blocks all clients" in site.manual("Change values", before=enter)
        site.manual("Reach the API", before=enter)
        wait_for("the policy to block the client", lambda: is_blocked(CLIENT))

        # This stands in for the load balancer's controller. kube-proxy forwards the address that it assigns.
        site.keep(example("Admin API behind a load balancer"), "balanced")
        site.keep({"tls": {"api": {"dnsNames": [machine]}}}, "balanced")
        upgrade = subprocess.Popen([*site.enter(), "bash", "-euc", f"{enter}; {UPGRADE} --wait"],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        wait_for("the new type", lambda: upgrade.poll() is not None or service()["spec"]["type"] == "LoadBalancer")
        if upgrade.poll() is None:
            status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": LOAD_BALANCER}]}}})
            site.shell(f"{enter}; kubectl patch service peat-gateway --subresource status --patch '{status}'")
        notes = upgrade.communicate(timeout=LIMIT_S)[0]
        assert upgrade.returncode == 0 and "network policy" not in notes, notes

        # The client still has the CA certificate from before the upgrade. Its .curlrc stands in for DNS.
        (site.root / "balanced/.curlrc").write_text(f"interface = {CLIENT}\nmax-time = 3\nresolve = peat.example:443:{LOAD_BALANCER}\n")
        check = f"{enter}; export CURL_HOME=$PWD"
        wait_for("the load balancer", lambda: site.manual("Admin API behind a load balancer", before=check, number=OUTSIDE))
        wait_for("the node port", lambda: request(CLIENT, f"https://{machine}", node_port))
        assert "(60)" in request(CLIENT, "https://other.example", node_port, fails=True), "the certificate wasn't verified"
        # The source ranges don't apply to the node port, so only the policy blocks this client.
        assert is_blocked(STRANGER)
        site.shell(f"{enter}; helm test peat-gateway; {UPGRADE} --set networkPolicy.enabled=false")
        wait_for("the open node port", lambda: request(STRANGER, "https://peat.example", node_port))

        for client in CLIENT, STRANGER:
            site.shell(f"ip address delete {client}/32 dev eth0", OUTSIDE)
            site.shell(f"ip route delete {client}", 1)
        site.shell(f"ip route delete {LOAD_BALANCER}", OUTSIDE)


def move_to_another_namespace(site):
    def cli(enter, line):
        return json.loads(site.shell(f"{enter}; kubectl exec peat-gateway-0 -- peat-gateway {line} --output json"))

    def members(enter, namespace):
        """Waits until three voters are reachable under the namespace's names, and returns the cluster's and their IDs."""
        def probe():
            status = cli(enter, "cluster status")
            voters = [node["node_id"] for node in status["nodes"]
                      if node["voter"] and node["reachable"] and f".{namespace}.svc" in node["peer_address"]]
            assert len(voters) == len(status["nodes"]) == 3, status
            return status["cluster_id"], sorted(voters)

        return wait_for(f"three voters in {namespace}", probe)

    def copy(original):
        metadata = {key: original["metadata"][key] for key in ("name", "labels")} | {"namespace": "after"}
        return {key: value for key, value in original.items() if key != "status"} | {"metadata": metadata}

    with site.second_release("before", {"replicas": 3}) as old, site.second_release("after", {"replicas": 3}) as new:
        site.manual("Change values", before=old)
        cli(old, "org create moved")
        cli(old, "formation create field --org moved")
        before = members(old, "before")

        claims = site.get("pvc --namespace before")["items"]
        volumes = " ".join(claim["spec"]["volumeName"] for claim in claims)
        site.shell(f"kubectl patch pv {volumes} --patch 'spec: {{persistentVolumeReclaimPolicy: Retain}}'")
        site.apply(*(copy(site.get(f"secret peat-gateway-{name} --namespace before")) for name in SECRETS))
        site.manual("Uninstall", before=old)
        site.shell(f"{old}; kubectl delete pvc --all; kubectl patch pv {volumes} --patch 'spec: {{claimRef: null}}'")
        site.apply(*map(copy, claims))
        site.manual("Change values", before=new)

        assert members(new, "after") == before
        cli(new, "formation get field --org moved")
        site.shell(f"{new}; helm test peat-gateway")


ALL = [governed_namespace, load_balancer, move_to_another_namespace]
