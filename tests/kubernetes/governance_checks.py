"""Checks that hold for every object and every pod that the chart renders, in each mode."""

import functools
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import yaml

from migration_checks import item, upgrade
from release import merged
from rollout_checks import release
from schema import CHART, FORBIDDEN
from uds_checks import UDS
from values_checks import EVERYTHING, MAINTENANCE, claims, gateway, of_kind, pods, render, stateful_set, template

COMPONENT = "app.kubernetes.io/component"
COMMON = {"team": "mesh", "billed": "true", "cost-center": "007"}
# These would make any pod the leader, and any Service the one that Prometheus scrapes.
CLASHING = {"app.kubernetes.io/name": "other", "app.kubernetes.io/instance": "other", "peat-gateway/leader": "true"}
GOVERNED = {
    "commonLabels": COMMON | CLASHING | {COMPONENT: "peers", "app.kubernetes.io/managed-by": "other", "grafana_dashboard": "0"},
    "podLabels": CLASHING | {COMPONENT: "node", "tier": "edge", "sidecar.istio.io/inject": "true"},
    "podAnnotations": {"linkerd.io/inject": "enabled", "vault.hashicorp.com/agent-inject": "true"},
    "securityContext": {"runAsUser": 1000680000, "readOnlyRootFilesystem": False, "capabilities": {"add": ["NET_BIND_SERVICE"]}},
    "resources": {"requests": {"cpu": "50m"}, "limits": {"cpu": 2, "ephemeral-storage": "1Gi", "example.com/device": 1}},
    "image": {"pullSecrets": [{"name": "own"}]},
    "global": {"imagePullSecrets": ["plain", {"name": "nested"}, "own"], "storageClass": "shared"},
    "envFrom": [{"secretRef": {"name": "aws"}}],
    "monitoring": {"labels": {"team": "mesh", "release": "prometheus"}},
}
BUCKET = {"backups": {"url": "s3://backups/peat"}, "secretSettings": {"PEAT_KEK": {"name": "synced", "key": "kek"}}}
MANAGED = {"tls": {"api": {"source": "certManager", "issuerRef": {"name": "ca"}}}}
MODES = {"everything": EVERYTHING | MANAGED, "restore": MAINTENANCE | BUCKET, "uds": UDS, "down": {}}
# The kubelet runs these inside the container.
PROGRAM_FIELDS = r'"(command|exec)":'


class UniqueKeys(yaml.CSafeLoader):
    """Rejects duplicate keys, as Kubernetes does."""

    def construct_mapping(self, node, deep=False):
        keys = [key.value for key, _ in node.value]
        assert len(keys) == len(set(keys)), keys
        return super().construct_mapping(node, deep)


def parse(text):
    return [found for found in yaml.load_all(text, UniqueKeys) if found]


def rendered(mode, values):
    """Renders a mode. Some Jobs exist only if Helm finds a release whose pods are down."""
    values = merged(MODES[mode], values)
    return upgrade(release(3, down={0, 1}), values) if mode == "down" else template(values)


@functools.cache
def governed_text(mode):
    return rendered(mode, GOVERNED)


@functools.cache
def governed(mode):
    return parse(governed_text(mode))


def containers(pod):
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def every_pod():
    """Yields the mode, the component and the template of each pod."""
    for mode in MODES:
        for pod in pods(governed(mode)):
            yield mode, pod["metadata"]["labels"][COMPONENT], pod


def selectors(objects):
    """Returns every selector in the objects, keyed by its place."""
    def walk(value, path):
        if isinstance(value, dict | list):
            for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
                if str(key).lower().endswith("selector"):
                    yield (*path, key), inner
                else:
                    yield from walk(inner, (*path, key))

    # The names of Jobs have a hash of the values.
    return dict(found for one in objects if one["kind"] != "Job" for found in walk(one, (one["kind"], one["metadata"]["name"])))


def installed(objects):
    """Returns the StatefulSet of a rendering as Helm finds it in a cluster."""
    return [item("StatefulSet", "peat-gateway", release="") | {"spec": {"volumeClaimTemplates": claims(objects)}}]


def classes(objects):
    return [claim["spec"].get("storageClassName") for claim in claims(objects)]


class Governance(unittest.TestCase):
    def test_the_modes_render_every_template(self):
        sources = "".join(map(governed_text, MODES))
        covered = set(re.findall(r"^# Source: [^/]*/(.*)", sources, re.M))
        files = {str(path.relative_to(CHART)) for path in CHART.glob("templates/**/*.yaml")}
        # These render only the user's objects, and Secrets that Helm already owns.
        self.assertEqual(files - covered, {"templates/extra-objects.yaml", "templates/secrets.yaml"})

    def test_every_object_pod_and_generated_secret_has_the_common_labels(self):
        for mode in MODES:
            for one in governed(mode):
                labels = one["metadata"]["labels"]
                self.assertLessEqual(COMMON.items(), labels.items(), one["metadata"]["name"])
                self.assertNotIn("other", labels.values(), one["metadata"]["name"])
        for _, component, pod in every_pod():
            self.assertLessEqual((COMMON | {"tier": "edge"}).items(), pod["metadata"]["labels"].items(), component)
            if component == "secrets":
                self.assertLessEqual({f"--label={key}={value}" for key, value in COMMON.items()}, set(containers(pod)[0]["args"]))
        [dashboard] = [one for one in governed("everything") if one["metadata"]["name"].endswith("-dashboard")]
        self.assertEqual(dashboard["metadata"]["labels"]["grafana_dashboard"], "1")

    def test_labels_change_no_selector_and_nothing_that_one_selects(self):
        def selected(objects):
            candidates = [pod["metadata"]["labels"] for pod in pods(objects)] + [one["metadata"]["labels"] for one in of_kind(objects, "Service")]
            return {place: [selector.get("matchLabels", selector).items() <= labels.items() for labels in candidates]
                    for place, selector in selectors(objects).items()}

        for mode in MODES:
            plain = parse(rendered(mode, {}))
            self.assertEqual(selectors(governed(mode)), selectors(plain))
            self.assertEqual(selected(governed(mode)), selected(plain))
        for mode, component, pod in every_pod():
            wanted = [one["spec"]["selector"] for one in of_kind(governed(mode), "Service")]
            wanted.append(stateful_set(governed(mode))["spec"]["selector"]["matchLabels"])
            is_selected = any(selector.items() <= pod["metadata"]["labels"].items() for selector in wanted)
            self.assertEqual(is_selected, "ports" in containers(pod)[0], component)

    def test_only_the_gateway_gets_sidecars_unless_jobs_opt_in(self):
        def injection(pod):
            annotations = pod["metadata"].get("annotations", {})
            return (pod["metadata"]["labels"].get("sidecar.istio.io/inject"), annotations.get("linkerd.io/inject"),
                    annotations.get("vault.hashicorp.com/agent-inject"))

        for mode, component, pod in every_pod():
            # UDS Core denies the opt-out.
            job = ("true", None, None) if mode == "uds" else ("false", "disabled", None)
            self.assertEqual(injection(pod), ("true", "enabled", "true") if component == "node" else job, (mode, component))
        jobs = {"podLabels": {"sidecar.istio.io/inject": "true", COMPONENT: "node"}, "podAnnotations": {"linkerd.io/inject": "enabled"},
                "resources": {"requests": {"memory": "200Mi"}, "limits": {"memory": "300Mi"}}}
        objects = render({"jobs": jobs, "import": {"claimName": "old", "resources": {"limits": {"memory": "1Gi"}}}})
        [node, *others] = sorted(pods(objects), key=lambda pod: "ports" not in containers(pod)[0])
        self.assertEqual(injection(node), (None, None, None))
        for pod in others:
            self.assertEqual(injection(pod), ("true", "enabled", None))
            component = pod["metadata"]["labels"][COMPONENT]
            self.assertNotEqual(component, "node")
            self.assertEqual(containers(pod)[0]["resources"]["limits"],
                             {"memory": "1Gi"} if component == "import" else {"cpu": "100m", "memory": "300Mi"})

    def test_every_container_has_the_security_context_and_the_pull_secrets(self):
        context = GOVERNED["securityContext"] | {"allowPrivilegeEscalation": False, "capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]}}
        for _, component, pod in every_pod():
            self.assertEqual(pod["spec"]["imagePullSecrets"], [{"name": name} for name in ("own", "plain", "nested")], component)
            self.assertTrue(pod["spec"]["securityContext"]["runAsNonRoot"], component)
            for container in containers(pod):
                # As text, because 1000680000.0 would compare equal.
                self.assertEqual(json.dumps(container["securityContext"], sort_keys=True), json.dumps(context, sort_keys=True), component)

    def test_only_pods_that_open_a_store_have_the_resources_of_a_node(self):
        small = {"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"cpu": "100m", "memory": "128Mi", "ephemeral-storage": "64Mi"}}
        node = gateway(governed("everything"))["containers"][0]["resources"]
        for _, component, pod in every_pod():
            for container in containers(pod):
                self.assertEqual(container["resources"], node if component in ("node", "maintenance", "import") else small, component)

    def test_no_pod_and_no_runbook_needs_another_program_than_the_gateway(self):
        for _, component, pod in every_pod():
            self.assertNotRegex(json.dumps(pod), PROGRAM_FIELDS, component)
        pages = [*Path("docs").rglob("*.md"), Path("README.md"), CHART / "README.md", *CHART.glob("templates/**/*.*")]
        programs = []
        for page in pages:
            text = page.read_text().replace("\\\n", " ")
            self.assertNotRegex(text, r"kubectl [^`\n]*\bcp [^`\n]", f"{page}: kubectl cp needs tar in the image")
            programs += [(program, page) for program in re.findall(r"kubectl [^`\n]*\bexec [^`\n]*? -- ([^\s`]+)", text)]
        self.assertGreater(len(programs), 5)
        self.assertEqual([found for found in programs if found[0] != "peat-gateway"], [])

    def test_every_helm_upgrade_in_the_manual_names_the_values_file(self):
        pages = [*Path("docs/operations").rglob("*.md"), CHART / "README.md", CHART / "templates/NOTES.txt"]
        commands = [command for page in pages for command in re.findall(r"^ *helm [^`\n]*?\b(?:upgrade|install) .*", page.read_text(), re.M)]
        self.assertGreater(len(commands), 10)
        for command in commands:
            self.assertRegex(command, r"upgrade --install .*--values values\.yaml")
            self.assertNotIn("reuse-values", command)

    def test_env_from_reaches_the_pods_with_the_gateways_keys_and_cannot_replace_the_charts_variables(self):
        for mode, component, pod in every_pod():
            expected = GOVERNED["envFrom"] if component in ("node", "maintenance") else None
            self.assertEqual(containers(pod)[0].get("envFrom"), expected, (mode, component))

        def install(kind, key, prefix="", **options):
            source = {"prefix": prefix, {"Secret": "secretRef", "ConfigMap": "configMapRef"}[kind]: {"name": "mine"}}
            missing = {"secretRef": {"name": "missing", "optional": True}}
            return upgrade([item(kind, "mine") | {"data": {key: "MQ=="}}], {"envFrom": [missing, source]}, **options)

        self.assertIn("secretSettings", install("Secret", "PEAT_KEK", fails=True))
        self.assertIn("sets PEAT_PEER_BIND, which the chart derives", install("ConfigMap", "BIND", "PEAT_PEER_", fails=True))
        install("Secret", "PEAT_OIDC_CLIENT_SECRET")
        guard = (CHART / "templates/_guards.tpl").read_text()
        self.assertEqual(set(re.findall(r"PEAT_\w+", re.search(r"\$reserved := list .*", guard)[0])), FORBIDDEN)
        self.assertIn("envFrom", template({"envFrom": [{"name": "mine"}]}, fails=True))

    def test_the_scrape_interval_is_optional(self):
        def endpoint(objects):
            return of_kind(objects, "ServiceMonitor")[0]["spec"]["endpoints"][0]

        self.assertNotIn("interval", endpoint(governed("everything")))
        self.assertEqual(endpoint(render({"monitoring": {"serviceMonitor": True, "interval": "1m30s"}}))["interval"], "1m30s")

    def test_a_parent_chart_can_switch_the_chart_by_condition_or_by_tag(self):
        with tempfile.TemporaryDirectory() as parent:
            shutil.copytree(CHART, Path(parent, "charts/peat-gateway"))
            dependency = {"name": "peat-gateway", "version": "*", "condition": "peat-gateway.enabled", "tags": ["mesh"]}
            Path(parent, "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "site", "version": "1.0.0", "dependencies": [dependency]}))
            objects = render({"peat-gateway": {"enabled": True}, "global": {"imagePullSecrets": ["shared"]}}, chart=parent)
            self.assertEqual(gateway(objects)["imagePullSecrets"], [{"name": "shared"}])
            for off in {"peat-gateway": {"enabled": False}}, {"tags": {"mesh": False}}:
                self.assertEqual(render(off, chart=parent), [])


class ExistingReleases(unittest.TestCase):
    SINKS = {"fileSinks": {"size": "1Gi"}}
    SHARED = SINKS | {"global": {"storageClass": "shared"}}

    def test_the_last_releases_values_and_workload_survive_an_upgrade(self):
        commit = Path("tests/fixtures/compat/previous").read_text().strip()
        archive = subprocess.run(["git", "archive", f"{commit}:{CHART}"], capture_output=True)
        if archive.returncode:
            print("NOT RUN on this machine: the upgrade from the last release's chart (the clone is shallow)", file=sys.stderr)
            self.skipTest("the last release's commit")
        with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory() as copy:
            subprocess.run(["tar", "--extract", "--directory", folder], input=archive.stdout, check=True)
            # `--reuse-values` replaces the new chart's defaults with the old ones.
            reusing = shutil.copytree(CHART, Path(copy, "chart"))
            shutil.copy(Path(folder, "values.yaml"), reusing)
            values = merged(EVERYTHING, self.SHARED | {"service": {"type": "NodePort"}, "image": {"tag": "same"}, "podLabels": {"a": "b"}})
            before = render(values, chart=folder)
            for chart in CHART, reusing:
                after = render(values, chart=chart)
                self.assertEqual(stateful_set(after)["spec"], stateful_set(before)["spec"], "the pods would restart")
                self.assertEqual([one["spec"] for one in of_kind(after, "Service")], [one["spec"] for one in of_kind(before, "Service")])
            labeled = values | {"commonLabels": GOVERNED["commonLabels"]}
            after = render(labeled)
            self.assertEqual(claims(after), claims(before))
            self.assertEqual(claims(parse(upgrade(installed(before), self.SHARED | {"commonLabels": COMMON}))), claims(before))
            for kind in "StatefulSet", "Deployment":
                self.assertEqual(of_kind(after, kind)[0]["spec"]["selector"], of_kind(before, kind)[0]["spec"]["selector"])

    def test_the_global_class_applies_only_to_a_release_that_is_known_to_be_new(self):
        new = parse(upgrade([], self.SHARED, is_installed=False))
        self.assertEqual(classes(new), ["shared", "shared"])
        for values in self.SINKS, self.SINKS | {"global": {"storageClass": "changed"}}:
            self.assertEqual(claims(parse(upgrade(installed(new), values))), claims(new))
        own = merged(self.SHARED, {"fileSinks": {"storageClass": "slow"}, "global": {"storageClass": "-"}})
        self.assertEqual(classes(parse(upgrade([], own, is_installed=False))), ["", "slow"])
        self.assertIn("global.storageClass is not applied", template(self.SHARED))
        self.assertEqual(classes(render(self.SHARED | {"persistence": {"forceGlobalStorageClass": True}})), ["shared", "shared"])

    def test_a_change_to_the_claims_is_rejected_with_the_way_to_make_it(self):
        release = installed(render(self.SINKS))
        for change, reason in [
            ({"persistence": {"size": "20Gi"}}, "persistence.size grows from 10Gi to 20Gi.*--cascade=orphan.*#grow-the-volumes"),
            ({"fileSinks": {"size": "1G"}}, "fileSinks.size is 1G, but volumes can't shrink: set it to 1Gi"),
            ({"persistence": {"storageClass": "ssd"}}, "persistence.storageClass has changed.*--cascade=orphan"),
            ({"persistence": {"labels": {"team": "mesh"}}}, "persistence.labels has changed.*--cascade=orphan"),
        ]:
            self.assertRegex(upgrade(release, self.SINKS | change, fails=True), reason)
        # Kubernetes stores quantities in a canonical form.
        upgrade(release, self.SINKS | {"persistence": {"size": "10240Mi"}})
