"""Checks of the Zarf package and the UDS bundle."""

import json
import re
import unittest
from pathlib import Path

import yaml

from machines import run
from schema import CHART

IMAGE = "registry.example:5000/peat/peat-gateway:0.1.0-amd64@sha256:" + "ab" * 32
UDS = yaml.safe_load(Path("bundle/values.yaml").read_text()
                     .replace("###ZARF_VAR_DOMAIN###", "uds.example").replace("###ZARF_CONST_IMAGE###", IMAGE))
BUNDLE = yaml.safe_load(Path("bundle/uds-bundle.yaml").read_text())
VARIABLES = {variable["name"]: variable["path"]
             for variable in BUNDLE["packages"][0]["overrides"]["peat-gateway"]["peat-gateway"]["variables"]}
MANUAL = Path("docs/operations/uds.md")
MESH_PORTS = list(range(11204, 11212))


def manifests(*flags, fails=False):
    """Renders the bundle's values, overridden by Helm flags."""
    command = f"helm template peat-gateway {CHART} --namespace peat --kube-version 1.34.0 --api-versions v1/Pod --values -"
    output = run(*command.split(), *flags, input=json.dumps(UDS), fails=fails)
    return output if fails else [found for found in yaml.safe_load_all(output) if found]


def overrides(variables):
    """Converts bundle variables to Helm flags, with maps merged into the package's values as Zarf does."""
    def flags(path, value):
        if isinstance(value, dict):
            return [flag for key, inner in value.items() for flag in flags(f"{path}.{key}", inner)]
        return [f"--set-json={path}={json.dumps(value)}"]

    return [flag for name, value in variables.items() if name != "domain" for flag in flags(VARIABLES[name.upper()], value)]


def examples():
    """Returns the flags of each uds-config.yaml in the manual."""
    blocks = map(yaml.safe_load, re.findall(r"```yaml\n(.*?)```", MANUAL.read_text(), re.S))
    return [overrides(block["variables"]["peat-gateway"]) for block in blocks if "variables" in block]


def only(objects, kind):
    [found] = [found for found in objects if found["kind"] == kind]
    return found


class Uds(unittest.TestCase):
    def test_the_chart_runs_the_image_that_zarf_packs(self):
        zarf = yaml.safe_load(Path("zarf.yaml").read_text().replace("###ZARF_PKG_TMPL_IMAGE###", IMAGE))
        self.assertEqual([(constant["name"], constant["value"]) for constant in zarf["constants"]], [("IMAGE", IMAGE)])
        self.assertEqual(set(re.findall(r'"image": "([^"]*)"', json.dumps(manifests()))), set(zarf["components"][0]["images"]))
        for repository, image in [("host:5000/gateway", f"host:5000/gateway:{zarf['metadata']['version']}"), ("gateway:dev",) * 2]:
            self.assertIn(f'"image": "{image}"', json.dumps(manifests(f"--set=image.repository={repository}")))

    def test_every_variable_is_a_chart_value_and_in_the_manual(self):
        for name, path in VARIABLES.items():
            value = yaml.safe_load((CHART / "values.yaml").read_text())
            for key in path.split("."):
                self.assertIn(key, value, path)
                value = value[key]
            self.assertIn(f"`{name}`", MANUAL.read_text())

    def test_the_examples_render_and_keep_the_sign_in_settings(self):
        self.assertTrue(examples())
        for flags in examples():
            pods = json.dumps(only(manifests(*flags), "StatefulSet"))
            self.assertIn("PEAT_OIDC_CLIENT_SECRET_FILE", pods)
            self.assertIn("PEAT_OIDC_ISSUER_URL", pods)

    def test_the_gateway_and_the_import_trust_the_bundle_if_it_exists(self):
        objects = manifests("--set=import.claimName=old")
        name = only(objects, "Package")["spec"]["caBundle"]["configMap"]["name"]
        clients = [found for found in objects if found["kind"] == "StatefulSet" or "-import-" in found["metadata"]["name"]]
        self.assertEqual(len(clients), 2)
        for pod in (client["spec"]["template"]["spec"] for client in clients):
            [volume] = [volume for volume in pod["volumes"] if volume.get("configMap") == {"name": name, "optional": True}]
            [mount] = [mount for mount in pod["containers"][0]["volumeMounts"] if mount["name"] == volume["name"]]
            self.assertIn({"name": "SSL_CERT_DIR", "value": f"/etc/ssl/certs:{mount['mountPath']}"}, pod["containers"][0]["env"])
        own = manifests("--set=uds.enabled=false,trustBundle.configMap=corp", '--set-json=extraEnv=[{"name":"SSL_CERT_DIR","value":"/a"}]')
        self.assertIn('{"name": "corp", "optional": false}', json.dumps(own))
        self.assertEqual(json.dumps(own).count("SSL_CERT_DIR"), 1)
        self.assertNotIn("SSL_CERT_DIR", json.dumps(manifests("--set=uds.enabled=false")))

    def test_udp_is_allowed_in_both_directions_and_never_opens_tcp(self):
        objects = manifests("--set=mesh.sharedPort=11203,uds.udpExpose.enabled=true")
        network = only(objects, "Package")["spec"]["network"]
        anywhere = [(rule["direction"], rule["remoteProtocol"], rule["ports"])
                    for rule in network["allow"] if rule.get("remoteGenerated") == "Anywhere"]
        self.assertEqual(anywhere, [(direction, "UDP", [*MESH_PORTS, 11203]) for direction in ["Ingress", "Egress"]])
        services = {(found["metadata"]["name"], port["port"]) for found in objects if found["kind"] == "Service"
                    for port in found["spec"].get("ports", []) if port.get("protocol") == "UDP"}
        self.assertEqual({(route["service"], route["port"]) for route in network["expose"] if "protocol" in route}, services)
        [policy] = [found for found in objects if found["metadata"]["name"].endswith("-udp-egress")]
        self.assertEqual(policy["spec"]["egress"], [{"ports": [{"protocol": "UDP"}]}])
        self.assertNotIn("-udp-egress", json.dumps(manifests("--set=uds.udpEgressToAnyPort=false")))

    def test_values_that_uds_core_would_reject_are_explained(self):
        for values, words in [("mesh.service.type=NodePort", "set mesh.service.type"), ("service.type=NodePort", "set service.type"),
                              ("uds.udpExpose.enabled=true,followStatefulSet=false", "needs followStatefulSet"),
                              ("uds.udpExpose.enabled=true,mesh.formations=65", "at most 64")]:
            self.assertIn(words, manifests(f"--set={values}", fails=True))

    def test_three_pods_fit_on_one_node(self):
        self.assertNotIn("requiredDuringScheduling", json.dumps(only(manifests(), "StatefulSet")))
