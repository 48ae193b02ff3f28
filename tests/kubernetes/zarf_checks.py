"""Checks of the Zarf package for clusters without UDS Core. Helm has the same template functions, and stands in for Zarf."""

import json
import random
import re
import tempfile
import tomllib
import unittest
from pathlib import Path

import yaml

from machines import run
from schema import CHART
from uds_checks import IMAGE, only

FOLDER = Path("packaging/zarf")
PACKAGE = yaml.safe_load((FOLDER / "zarf.yaml").read_text().replace("###ZARF_PKG_TMPL_IMAGE###", IMAGE))
COMPONENT, FIPS_COMPONENT = PACKAGE["components"]
MANUAL = Path("docs/operations/zarf.md")
# A value for each variable, and what must then appear in the manifests.
EFFECTS = {
    "REPLICAS": ("05", '"replicas": 5'),
    "SPREAD": ("required", "requiredDuringScheduling"),
    "CPU": ("0.75", '"cpu": "0.75"'),
    "MEMORY": ("3Gi", '"limits": {"memory": "3Gi"}, "requests": {"cpu": "0.75", "memory": "3Gi"}'),
    "STORAGE_CLASS": ("007", '"storageClassName": "007"'),
    "STORAGE_SIZE": ("50Gi", '"storage": "50Gi"'),
    "MESH_SERVICE_TYPE": ("LoadBalancer", '"type": "LoadBalancer"'),
    "MESH_ADVERTISE": ("mesh.example, [fd00::1]:11204", '"mesh.example,[fd00::1]:11204"'),
    "MESH_FORMATIONS": ("010", '"name": "PEAT_MESH_SERVICE_PORTS", "value": "10"'),
    "API_SERVICE_TYPE": ("NodePort", '"type": "NodePort"'),
    "API_NODE_PORT": ("30443", '"nodePort": 30443'),
    "API_TRAFFIC_POLICY": ("Local", '"externalTrafficPolicy": "Local"'),
    "API_FROM": ("10.0.0.0/8,fd00::/8", '{"podSelector": {}}, {"ipBlock": {"cidr": "10.0.0.0/8"}}, {"ipBlock": {"cidr": "fd00::/8"}}'),
    "API_NAMES": ("a.example, b.example", ",a.example,b.example"),
    "API_TLS_SECRET": ("api-certificate", '"name": "api-certificate"'),
    "PUBLIC_URL": ("https://peat.example", '"value": "https://peat.example"'),
    "KEK_SECRET": ("0123", '{"key": "kek", "path": "secrets/PEAT_KEK"}], "name": "0123"'),
    "BACKUP_CLAIM": ("true", '"claimName": "true"'),
    "BACKUP_URL": ("s3://b/p?region=r&endpoint=https://s3.example", '"s3://b/p?region=r&endpoint=https://s3.example"'),
    "BACKUP_CREDENTIALS_SECRET": ("1e3", '"name": "1e3"'),
    "FILE_SINK_CLAIM": ("null", '"claimName": "null"'),
    "TRUST_BUNDLE": ("site-cas", '"name": "site-cas"'),
}
# These replace other variables.
ALTERNATIVES = ["API_TLS_SECRET", "BACKUP_CLAIM"]
USUAL = {name: text for name, (text, _) in EFFECTS.items() if name not in ALTERNATIVES}


def chart_values(variables, values=None, installed=None, fails=False):
    """Returns the values that the package gives the chart. `installed` has the values of existing releases, by namespace."""
    releases = "\n".join(f"{namespace} {json.dumps(found)}" for namespace, found in (installed or {}).items())
    defaults = {variable["name"]: variable["default"] for variable in PACKAGE["variables"]}
    [chart] = COMPONENT["charts"]
    context = {"Variables": defaults | {name.upper(): text for name, text in variables.items()} | {"INSTALLED_RELEASES": releases},
               "Constants": {constant["name"]: constant["value"] for constant in PACKAGE["constants"]},
               "Values": values or {}, "Pkg": {"Components": [{"Charts": [{"Namespace": chart["namespace"]}]}]}}
    [template] = chart["templatedValuesFiles"]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "templates").mkdir()
        (folder / "Chart.yaml").write_text("{apiVersion: v2, name: zarf, version: 1.0.0}")
        (folder / "context").write_text(json.dumps(context))
        (folder / "source").write_text((FOLDER / template).read_text())
        (folder / "templates/values.yaml").write_text('{{ tpl (.Files.Get "source") (.Files.Get "context" | fromJson) }}')
        output = run("helm", "template", folder, fails=fails)
    return output if fails else yaml.safe_load(output)


def manifests(values):
    command = f"helm template peat-gateway {CHART} --namespace peat-gateway --kube-version 1.34.0 --api-versions v1/Pod --values -"
    return [found for found in yaml.safe_load_all(run(*command.split(), input=json.dumps(values))) if found]


def omitted(variables, values, installed):
    """Returns the values that the package names when it rejects an upgrade."""
    return re.search(r"RESET=(\S+)", chart_values(variables, values, {"peat-gateway": installed}, fails=True))[1].split(",")


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", MANUAL.read_text(), re.M | re.S)


class Zarf(unittest.TestCase):
    def test_the_package_has_the_chart_and_its_version(self):
        [chart] = COMPONENT["charts"]
        self.assertEqual((FOLDER / chart["localPath"]).resolve(), CHART.resolve())
        named = {PACKAGE["metadata"]["version"], chart["version"], *re.findall(r"-amd64-([\d.]+)\.tar", MANUAL.read_text())}
        self.assertEqual(named, {yaml.safe_load((CHART / "Chart.yaml").read_text())["version"]})

    def test_the_defaults_need_one_machine_no_operator_and_only_the_packed_image(self):
        objects = manifests(chart_values({}, {"image": {"repository": "other", "tag": "1"}}))
        self.assertEqual(set(re.findall(r'"image": "([^"]*)"', json.dumps(objects))), set(COMPONENT["images"]))
        for found in objects:
            self.assertRegex(found["apiVersion"], r"^((apps|batch|policy|networking.k8s.io|rbac.authorization.k8s.io)/)?v1$")
        self.assertNotIn("requiredDuringScheduling", json.dumps(only(objects, "StatefulSet")))

    def test_every_variable_takes_effect_and_is_in_the_manual(self):
        declared = {variable["name"] for variable in PACKAGE["variables"]}
        self.assertEqual(declared, {*EFFECTS, "RESET"})
        self.assertEqual(declared, set(re.findall(r"`([A-Z_]+)`", "".join(re.findall(r"^\|.*?\|", MANUAL.read_text(), re.M)))))
        plain = json.dumps(manifests(chart_values({})), sort_keys=True)
        for names in [USUAL, ALTERNATIVES]:
            rendered = json.dumps(manifests(chart_values({name: EFFECTS[name][0] for name in names})), sort_keys=True)
            for name in names:
                self.assertTrue(EFFECTS[name][1] in rendered and EFFECTS[name][1] not in plain, name)

    def test_the_examples_render(self):
        [values] = map(yaml.safe_load, blocks("yaml"))
        variables = {}
        for block in blocks("toml"):
            variables |= tomllib.loads(block)["package"]["deploy"]["set"]
            pod = only(manifests(chart_values(variables, values)), "StatefulSet")["spec"]["template"]
            self.assertEqual(pod["metadata"]["labels"]["cost-center"], "0042")
        self.assertIn("kek_secret", variables)

    def test_any_text_reaches_the_chart_unchanged(self):
        pieces = ['"', "'", ",", "0", "7", ": ", " #", "\n", "\\", "{{ . }}", "[", "}", "&", "*", "- ", "é", "null", "$HOME"]
        for seed in range(4):
            generator = random.Random(seed)
            texts = ["0" + "".join(generator.choices(pieces, k=12)) for _ in range(3)]
            found = chart_values({"STORAGE_CLASS": texts[0], "PUBLIC_URL": texts[1]}, {"podLabels": {"a": texts[2]}})
            self.assertEqual(found, {"image": {"repository": IMAGE}, "spread": "preferred", "persistence": {"storageClass": texts[0]},
                                     "settings": {"PEAT_PUBLIC_URL": texts[1]}, "podLabels": {"a": texts[2]}}, f"seed {seed}")

    def test_variables_override_the_values_file_and_keep_its_other_values(self):
        values = {"replicas": 3, "spread": "required", "guardRollouts": False, "resources": {"limits": None},
                  "settings": {"PEAT_UPGRADE_DELAY_MS": 86400000}}
        found = chart_values({"REPLICAS": "0", "PUBLIC_URL": "https://a"}, values)
        self.assertEqual(found, values | {"replicas": 0, "image": {"repository": IMAGE},
                                          "settings": {"PEAT_UPGRADE_DELAY_MS": 86400000, "PEAT_PUBLIC_URL": "https://a"}})

    def test_invalid_variables_are_rejected_with_a_reason(self):
        for variables, reason in [({"REPLICA": "5"}, "no variable REPLICA"), ({"REPLICAS": "three"}, "whole number"),
                                  ({"REPLICAS": "3\nspread: x"}, "whole number"), ({"API_FROM": ""}, "API_FROM is empty")]:
            self.assertIn(reason, chart_values(variables, fails=True))

    def test_an_upgrade_that_omits_any_value_is_rejected_until_it_is_confirmed(self):
        values = {"guardRollouts": False, "tolerations": [{"key": "edge"}], "podLabels": {"example.com/team": "a"}}
        installed = chart_values(USUAL, values)
        self.assertEqual(omitted(USUAL, {}, installed), ["guardRollouts", "podLabels.example.com/team", "tolerations"])
        for name, paths in [("SPREAD", ["spread"]), ("KEK_SECRET", ["secretSettings.PEAT_KEK.key", "secretSettings.PEAT_KEK.name"])]:
            self.assertEqual(omitted({other: text for other, text in USUAL.items() if other != name}, values, installed), paths)
        self.assertEqual(omitted(USUAL | {"RESET": "guard,podLabels,tolerations"}, {}, installed), ["guardRollouts"])
        confirmed = {"RESET": ",".join(omitted({}, {}, installed))}
        self.assertEqual(chart_values(confirmed, {}, {"peat-gateway": installed}), chart_values({}))

    def test_an_upgrade_that_omits_nothing_needs_no_confirmation(self):
        once = {"maintenance": {"args": ["snapshot"]}, "secretsJob": {"allowNewCA": True}, "image": {"repository": "earlier"}}
        for installed in [{"peat-gateway": chart_values({"REPLICAS": "0"}, {"podLabels": {"a": "b"}}) | once},
                          {"peat-gateway": None}, {"peat-gateway-2": {"guardRollouts": False}}]:
            self.assertEqual(chart_values({"REPLICAS": "3"}, {"podLabels": None}, installed)["replicas"], 3)

    def test_the_fips_flavor_accepts_only_a_fips_image(self):
        self.assertEqual(FIPS_COMPONENT["only"], {"flavor": "fips"})
        [action] = FIPS_COMPONENT["actions"]["onCreate"]["before"]
        self.assertEqual(action["env"], [f"IMAGE={IMAGE}"])
        for image in IMAGE.replace("-amd64", "-fips-amd64"), "peat-gateway:fips":
            run("env", f"IMAGE={image}", "sh", "-e", "-c", action["cmd"])
        for image in IMAGE, "fips.example:5000/fips:1", "registry.example:5000/fips":
            self.assertIn("images-fips.txt", run("env", f"IMAGE={image}", "sh", "-e", "-c", action["cmd"], fails=True))

    def test_the_action_lists_the_releases_and_fails_if_it_cannot(self):
        [action] = COMPONENT["actions"]["onDeploy"]["before"]
        self.assertEqual([variable["name"] for variable in action["setVariables"]], ["INSTALLED_RELEASES"])

        def output(releases, values, **options):
            with tempfile.TemporaryDirectory() as folder:
                zarf = Path(folder, "zarf")
                zarf.write_text(f'#!/bin/sh\nif [ "$3" = list ]; then {releases}; else {values}; fi\n')
                zarf.chmod(0o755)
                return run("sh", "-e", "-c", action["cmd"], cwd=folder, **options)

        two = r"printf 'peat-gateway\t%s\t1\tdeployed\n' a b"
        self.assertEqual(output(two, r"""printf '["%s\\n"]\n' "$7" """), 'a ["a\\n"]\nb ["b\\n"]\n')
        self.assertEqual(output("true", "false"), "")
        output("false", "true", fails=True)
        output(two, '[ "$7" = b ]', fails=True)
