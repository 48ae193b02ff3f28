"""Checks that the chart never replaces a release of the single-node gateway, and that it imports one."""

import http.server
import json
import shutil
import tempfile
import threading
import unittest
from pathlib import Path

import yaml

from machines import run
from schema import CHART, SINGLE_NODE

PAGE = "docs/operations/migrate.md"
KINDS = {"/api/v1": ["ServiceAccount", "PersistentVolumeClaim", "Secret", "Service", "ConfigMap", "Pod"],
         "/apis/apps/v1": ["Deployment", "StatefulSet"],
         "/apis/batch/v1": ["Job"], "/apis/networking.k8s.io/v1": ["NetworkPolicy"], "/apis/policy/v1": ["PodDisruptionBudget"],
         "/apis/rbac.authorization.k8s.io/v1": ["Role", "RoleBinding"]}


def template(values, *flags, chart=CHART, **options):
    command = f"helm template peat-gateway {chart} --namespace peat --kube-version 1.34.0 --values -"
    return run(*command.split(), *flags, input=json.dumps(values), **options)


def of_kind(rendered, kind):
    return [found for found in yaml.load_all(rendered, yaml.CSafeLoader) if found and found["kind"] == kind]


def item(kind, name, release="peat-gateway", labels=None):
    return {"kind": kind, "metadata": {"name": name, "labels": labels or {}, "annotations": {"meta.helm.sh/release-name": release}}}


def api_response(path, objects):
    """Returns what a Kubernetes API with these objects in the namespace `peat` returns for a path, or None."""
    groups = [prefix.removeprefix("/apis/") for prefix in KINDS if prefix != "/api/v1"]
    if path == "/version":
        return {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
    if path == "/api":
        return {"kind": "APIVersions", "versions": ["v1"]}
    if path == "/apis":
        return {"kind": "APIGroupList", "groups": [
            {"name": group.split("/")[0], "versions": [{"groupVersion": group, "version": "v1"}]} for group in groups]}
    for prefix, kinds in KINDS.items():
        version = prefix.split("/", 2)[2]
        if path == prefix:
            return {"kind": "APIResourceList", "groupVersion": version, "resources": [
                {"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get", "list"]} for kind in kinds]}
        for kind in kinds:
            items = [one | {"apiVersion": version} for one in objects if one["kind"] == kind]
            collection = f"{prefix}/namespaces/peat/{kind.lower()}s"
            if path == collection:
                return {"apiVersion": version, "kind": f"{kind}List", "items": items}
            for one in items:
                if path == f"{collection}/{one['metadata']['name']}":
                    return one
    return None


def upgrade(objects, values=None, is_installed=True, **options):
    """Renders an upgrade, or else an installation into a namespace that doesn't exist yet, against a mock of the Kubernetes API."""
    flags = ["--is-upgrade"] if is_installed else []

    class Api(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            found = api_response(self.path.split("?")[0], objects)
            self.send_response(200 if found else 404)
            self.send_header("content-type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(found or {"kind": "Status", "apiVersion": "v1", "reason": "NotFound", "code": 404}).encode())

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Api) as server, tempfile.TemporaryDirectory() as cache:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            return template(values or {}, *flags, "--dry-run=server", "--disable-openapi-validation",
                            f"--kube-apiserver=http://127.0.0.1:{server.server_port}",
                            env={"PATH": str(Path(shutil.which("helm")).parent), "HOME": cache}, **options)
        finally:
            server.shutdown()


class Migration(unittest.TestCase):
    def test_each_value_of_the_old_chart_is_rejected_with_the_way_to_import(self):
        values = {key: {} for key in SINGLE_NODE[""]}
        values |= {group: dict.fromkeys(keys, False) for group, keys in SINGLE_NODE.items() if group}
        failure = template(values, fails=True)
        for name in [f"{group}.{key}".lstrip(".") for group, keys in SINGLE_NODE.items() for key in keys]:
            self.assertIn(f"the value {name}", failure)
        self.assertIn("import.claimName", failure)
        self.assertIn(PAGE, failure)

    def test_reused_values_are_rejected_although_they_replace_the_defaults(self):
        with tempfile.TemporaryDirectory() as folder:
            chart = shutil.copytree(CHART, Path(folder, "chart"))
            (chart / "values.yaml").write_text("replicaCount: 1\nstorage: {backend: redb}\n")
            self.assertIn(PAGE, template({}, chart=chart, fails=True))

    def test_an_upgrade_is_rejected_if_the_release_has_objects_of_the_old_chart(self):
        old = {"helm.sh/chart": "peat-gateway-0.1.0"}
        for kind, name in [("Deployment", "peat-gateway"), ("PersistentVolumeClaim", "renamed-data")]:
            self.assertIn(f"the {kind} {name} of the single-node", upgrade([item(kind, name, labels=old)], fails=True))
        ours = item("Deployment", "peat-gateway", labels=of_kind(template({}), "Deployment")[0]["metadata"]["labels"])
        sibling = item("Deployment", "database", labels={"helm.sh/chart": "database-1.0.0"})
        beside = upgrade([item("PersistentVolumeClaim", "old-data", release="old", labels=old), ours, sibling])
        self.assertEqual((len(of_kind(beside, "StatefulSet")), of_kind(beside, "Deployment")), (1, []))

    def test_helm_installs_no_idle_deployment_even_into_a_new_namespace(self):
        self.assertEqual(of_kind(upgrade([], is_installed=False), "Deployment"), [])

    def test_without_lookups_an_idle_deployment_conflicts_with_the_old_one_before_pruning(self):
        [guard] = of_kind(template({}), "Deployment")
        self.assertEqual((guard["metadata"]["name"], guard["spec"]["replicas"]), ("peat-gateway", 0))
        self.assertEqual(guard["metadata"]["annotations"]["argocd.argoproj.io/sync-wave"], "-1")
        self.assertIn("Never runs a pod", guard["metadata"]["annotations"]["kubernetes.io/description"])
        self.assertNotIn("app.kubernetes.io/name", guard["spec"]["selector"]["matchLabels"])
        # Both charts have these values, and the old one shortens names differently.
        for values, name in [({"nameOverride": "hub"}, "peat-gateway-hub"), ({"fullnameOverride": "x" * 70}, "x" * 63)]:
            self.assertEqual(of_kind(template(values), "Deployment")[0]["metadata"]["name"], name)

    def test_the_import_job_reads_the_old_volume_or_database(self):
        def jobs(values):
            return [one for one in of_kind(template({"import": values}), "Job") if "-import-" in one["metadata"]["name"]]

        def job(values):
            [found] = jobs(values)
            pod = found["spec"]["template"]["spec"]
            return pod["volumes"], pod["containers"][0], {one["name"]: one for one in pod["containers"][0]["env"]}

        self.assertEqual(jobs({}), [])
        secret = {"name": "old", "key": "a"}
        volumes, container, env = job({"claimName": "old-data", "kekSecret": secret, "args": ["--dry-run"]})
        self.assertIn({"name": "old", "persistentVolumeClaim": {"claimName": "old-data", "readOnly": True}}, volumes)
        self.assertIn({"name": "old", "mountPath": "/old", "readOnly": True}, container["volumeMounts"])
        self.assertEqual(container["args"][:3] + container["args"][-1:], ["import", "--redb", "/old", "--dry-run"])
        self.assertEqual(env["PEAT_KEK"]["valueFrom"]["secretKeyRef"], secret)
        self.assertEqual(env["PEAT_URL"]["value"], "https://peat-gateway.peat.svc:8080")
        volumes, container, env = job({"postgresSecret": secret})
        self.assertEqual(([one["name"] for one in volumes], container["args"][1]), (["secrets"], "--postgres"))
        self.assertEqual(env["PEAT_STORAGE_POSTGRES_URL"]["valueFrom"]["secretKeyRef"], secret)
        self.assertIn("set only one", template({"import": {"claimName": "a", "postgresSecret": secret}}, fails=True))

    def test_the_old_ingress_values_become_settings(self):
        rendered = template({"ingress": {"nats": {"url": "nats://nats:4222", "maxDeliver": 7}}})
        env = of_kind(rendered, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]["env"]
        self.assertIn({"name": "PEAT_INGRESS_NATS_URL", "value": "nats://nats:4222"}, env)
        self.assertIn({"name": "PEAT_INGRESS_MAX_DELIVER", "value": "7"}, env)
        self.assertNotIn("PEAT_INGRESS", template({}))
