"""Chart and packaging checks that don't need a cluster. Run them with .ci/chart."""

import json
import os
import re
import shutil
import sys
import unittest
from pathlib import Path

import yaml

import schema
from backup_checks import Backups
from exposure_checks import Exposure
from fips_checks import Fips
from gitops_checks import GitOps
from governance_checks import ExistingReleases, Governance
from machines import run
from migration_checks import Migration  # unittest runs the test cases that it finds in this module.
from monitoring_checks import Monitoring
from release import MANUAL
from rollout_checks import Rollouts
from schema import CHART
from uds_checks import UDS, Uds
from values_checks import UsualValues
from zarf_checks import Zarf

PUBLIC = {"settings": {"PEAT_PUBLIC_URL": "https://peat.example"}}


def read(path):
    return yaml.safe_load(Path(path).read_text())


def template(values, **options):
    command = f"helm template peat-gateway {CHART} --namespace peat --kube-version 1.34.0 --values -"
    return run(*command.split(), input=json.dumps(values), **options)


def render(values, kind):
    return [found for found in yaml.safe_load_all(template(values)) if found and found["kind"] == kind]


def pod(values):
    return render(values, "StatefulSet")[0]["spec"]["template"]


def variables(values):
    return {entry["name"]: entry.get("value") for entry in pod(values)["spec"]["containers"][0]["env"]}


def needs(condition, what):
    if not condition:
        print(f"NOT RUN on this machine: a packaging check ({what} is missing)", file=sys.stderr)
        raise unittest.SkipTest(what)


def setUpModule():
    if os.environ.get("UPDATE"):
        (CHART / "values.schema.json").write_text(schema.render())


class Chart(unittest.TestCase):
    def test_helm_lint_passes(self):
        run("helm", "lint", "--strict", CHART)

    def test_the_schema_has_every_value_and_every_setting(self):
        self.assertTrue((CHART / "values.schema.json").read_text() == schema.render(), "run UPDATE=1 .ci/chart")

    def test_the_nodes_know_how_many_mesh_ports_are_exposed(self):
        self.assertEqual(variables({"mesh": {"formations": 20}})["PEAT_MESH_SERVICE_PORTS"], "20")
        unrestricted = {"followStatefulSet": False, "networkPolicy": {"enabled": False}}
        self.assertNotIn("PEAT_MESH_SERVICE_PORTS", variables(unrestricted))

    def test_the_shared_port_is_configured_exposed_and_allowed(self):
        values = {"mesh": {"sharedPort": 11203, "service": {"type": "NodePort"}}}
        self.assertEqual(variables(values)["PEAT_MESH_SHARED_PORT"], "11203")
        self.assertNotIn("PEAT_MESH_SHARED_PORT", variables({}))
        ports = [port for service in render(values, "Service") for port in service["spec"]["ports"]]
        self.assertIn({"name": "mesh-shared", "protocol": "UDP", "port": 11203, "nodePort": 31203}, ports)
        rules = render(values, "NetworkPolicy")[0]["spec"]["ingress"]
        self.assertIn({"protocol": "UDP", "port": 11203}, [port for rule in rules for port in rule["ports"]])

    def test_invalid_values_are_rejected_with_a_reason(self):
        for values, reason in [
            ({"replicas": 4}, "choose an odd number"),
            ({"replicsa": 3}, "replicsa"),
            ({"mesh": {"service": {"typ": "NodePort"}}}, "typ"),
            ({"settings": {"PEAT_LOGG": "debug"}}, "PEAT_LOGG"),
            ({"settings": {"PEAT_KEK": "in clear"}}, "PEAT_KEK"),
            ({"settings": {"PEAT_PEER_BIND": "0.0.0.0:1"}}, "remove it from settings"),
            ({"tls": {"peer": {"secretName": "mine"}}}, "must be used together"),
            ({"tls": {"peer": {"source": "certManager"}}}, "must be used together"),
            (PUBLIC | {"tls": {"api": {"source": "none"}}}, "would reject every client"),
            ({"trustedProxy": {"namespace": "ingress"}}, "must be used together"),
            ({"ingress": {"enabled": True}}, "set settings.PEAT_PUBLIC_URL"),
            (PUBLIC | {"httpRoute": {"enabled": True}}, "set httpRoute.parentRefs"),
            ({"backups": {"url": "s3://b/p"}}, "lost with the site"),
            ({"backups": {"url": "s3://b/p", "claimName": "c"}}, "set only one"),
            ({"maintenance": {"args": ["cluster"]}}, "set replicas to 0"),
        ]:
            with self.subTest(values):
                self.assertIn(reason, template(values, fails=True))

    def test_scaling_changes_no_pod(self):
        self.assertEqual(pod({"replicas": 1}), pod({"replicas": 5}))

    def test_settings_reach_the_gateway_as_they_were_written(self):
        found = variables({"settings": {"PEAT_UPGRADE_DELAY_MS": 86400000, "PEAT_TRUSTED_PROXIES": ["::1", "10.0.0.0/8"],
                                        "PEAT_MESH_NODE_NAME": 'a: "b", $(HOME)'}})
        self.assertEqual(found["PEAT_UPGRADE_DELAY_MS"], "86400000")
        self.assertEqual(found["PEAT_TRUSTED_PROXIES"], "::1,10.0.0.0/8")
        self.assertEqual(found["PEAT_MESH_NODE_NAME"], 'a: "b", $$(HOME)')

    def test_the_examples_set_only_variables_that_the_gateway_knows(self):
        examples = map(yaml.safe_load, re.findall(r"^```yaml\n(.*?)^```", MANUAL.read_text() + (CHART / "README.md").read_text(), re.M | re.S))
        for values in [UDS, *examples]:
            self.assertLessEqual({name.removesuffix("_FILE") for name in variables(values)}, {*schema.declared_settings(), "SSL_CERT_DIR"})

    def test_the_chart_generates_no_secrets_if_all_are_supplied(self):
        own = {name: {"name": "mine", "key": name} for name in ("PEAT_KEK", "PEAT_ADMIN_TOKEN", "PEAT_CLUSTER_TOKEN")}
        values = {"secretSettings": own, "tls": {"peer": {"source": "certManager", "issuerRef": {"name": "ca"}},
                                                 "api": {"source": "secret", "secretName": "mine"}}}
        self.assertEqual(render(values, "Secret"), [])
        [certificate] = render(values, "Certificate")
        self.assertIn("client auth", certificate["spec"]["usages"])
        mounted = {source["secret"]["name"] for source in pod(values)["spec"]["volumes"][0]["projected"]["sources"]}
        self.assertEqual(mounted, {"mine", certificate["spec"]["secretName"]})

    def test_the_route_and_the_monitor_target_existing_service_ports(self):
        values = PUBLIC | {"httpRoute": {"enabled": True, "parentRefs": [{"name": "edge"}]},
                           "monitoring": {"serviceMonitor": True}}
        services = {service["metadata"]["name"]: service for service in render(values, "Service")}
        [backend] = render(values, "HTTPRoute")[0]["spec"]["rules"][0]["backendRefs"]
        self.assertEqual(services[backend["name"]]["spec"]["ports"][0]["port"], backend["port"])
        monitor = render(values, "ServiceMonitor")[0]["spec"]
        [scraped] = [service for service in services.values()
                     if monitor["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()]
        self.assertIn(monitor["endpoints"][0]["port"], [port["name"] for port in scraped["spec"]["ports"]])


class Packages(unittest.TestCase):
    def test_all_files_name_the_version_of_the_gateway(self):
        chart, zarf, bundle = read(CHART / "Chart.yaml"), read("zarf.yaml"), read("bundle/uds-bundle.yaml")
        named = {chart["version"], chart["appVersion"], zarf["metadata"]["version"], bundle["metadata"]["version"],
                 zarf["components"][0]["charts"][0]["version"], bundle["packages"][0]["ref"],
                 re.search(r"ARG VERSION=(.*)", Path("Dockerfile").read_text())[1]}
        self.assertEqual(named, {re.search(r'^version = "(.*)"', Path("Cargo.toml").read_text(), re.M)[1]})
        newest, *released = re.findall(r"^## (.*)", Path("docs/changelog.md").read_text(), re.M)
        self.assertEqual(named, {newest.split()[0]})
        self.assertFalse(named & {heading.split()[0] for heading in released})
        self.assertIn(Path("tests/fixtures/compat/previous").read_text()[:8], released[0])

    def test_the_zarf_package_contains_everything_the_chart_references(self):
        [component] = read("zarf.yaml")["components"]
        self.assertEqual([Path(chart["localPath"]) for chart in component["charts"]], [CHART])
        rendered = template(UDS)
        for host in re.findall(r'https?://([^/:"\s]+)', rendered):
            self.assertRegex(host, r"\.(svc|uds\.example)$")

    def test_the_workflows_are_valid_and_call_scripts_that_exist(self):
        workflows = list(Path(".github/workflows").glob("*.yaml"))
        for script in re.findall(r"\.ci/[\w/-]+", "".join(path.read_text() for path in workflows)):
            self.assertTrue(os.access(script, os.X_OK), script)
        needs(shutil.which("actionlint"), "actionlint")
        run("actionlint", *workflows)

    def test_release_notes_are_one_section_of_the_changelog(self):
        newest = re.search(r"^## (\S+).*\n((?:(?!## ).*\n)*)", Path("docs/changelog.md").read_text(), re.M)
        self.assertEqual(run(".ci/lib/notes", newest[1]).strip(), newest[2].strip())
        self.assertIn("has no section", run(".ci/lib/notes", "0.0.0", fails=True))


if __name__ == "__main__":
    unittest.main()
