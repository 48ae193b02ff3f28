"""Checks against the schemas of Zarf and UDS and the code of UDS Core. Run them with .ci/chart --upstream."""

import json
import os
import tempfile
import unittest
from pathlib import Path

import jsonschema

from machines import run
from packaging_checks import read, render
from uds_checks import MESH_PORTS, UDS, examples, manifests, only


def directory(variable: str) -> Path:
    """Returns the directory that an environment variable names."""
    path = os.environ.get(variable, "")
    if not os.path.isdir(path):
        raise AssertionError(f"{variable} names no directory: see 'What was tested' in docs/operations/uds.md")
    return Path(path).resolve()


class Upstream(unittest.TestCase):
    def test_zarf_and_uds_files_follow_their_schemas(self):
        folder = directory("PACKAGE_SCHEMAS")
        for name, document in [("zarf", read("zarf.yaml")), ("zarf", read("packaging/zarf/zarf.yaml")),
                               ("uds", read("bundle/uds-bundle.yaml")), ("uds-package", render(UDS, "Package")[0])]:
            jsonschema.validate(document, json.loads((folder / f"{name}.schema.json").read_text()))

    def test_uds_core_admits_everything_and_generates_the_intended_policies(self):
        with tempfile.TemporaryDirectory() as folder:
            judge = bundle_uds_core(directory("UDS_CORE"), Path(folder))
            for flags in [*examples(), ["--set=import.claimName=old"], ["--set=replicas=0,maintenance.args={snapshot}"]]:
                verdict = judge(manifests(*flags))
                self.assertEqual(verdict["denials"], [], flags)
                names = [policy["metadata"]["name"] for policy in verdict["policies"]]
                self.assertCountEqual(names, set(names), "one policy would overwrite another")
            rules = [rule for policy in verdict["policies"] for rule in policy["spec"].get("egress", [])
                     if any(peer.get("ipBlock", {}).get("except") for peer in rule["to"])
                     and policy["metadata"]["labels"].get("uds/generated") != "KubeAPI"]
            self.assertEqual([rule["ports"] for rule in rules], [[{"port": port, "protocol": "UDP"} for port in MESH_PORTS]])

            # These denials show that the checks ran, and that the limits in the manual still apply.
            objects = manifests("--set=mesh.service.type=NodePort,uds.nodePortExemption=true,podSecurityContext.runAsUser=0")
            only(objects, "Package")["spec"]["sso"][0]["attributes"]["backchannel.logout.url"] = "https://peat.uds.example"
            denials = "\n".join(judge(objects)["denials"])
            for words in ["NodePort", "root", 'unsupported attribute "backchannel.logout.url"']:
                self.assertIn(words, denials)


def bundle_uds_core(checkout, folder):
    """Returns a function that passes manifests through UDS Core's policies, Package validator and policy generator."""
    source, stand_in = checkout / "src/pepr", Path(__file__).with_name("uds-core.mjs").resolve()
    entry = "".join(f"import '{source}/policies/{name}';" for name in ["istio", "networking", "security", "storage"]) + f"""
        import {{ readFileSync }} from 'node:fs'
        import {{ judge }} from '{stand_in}'
        import {{ validator }} from '{source}/operator/crd/validators/package-validator'
        import {{ convertSsoToClient }} from '{source}/operator/controllers/keycloak/client-sync'
        import {{ networkPolicies }} from '{source}/operator/controllers/network/policies'
        import {{ PackageStore }} from '{source}/operator/controllers/packages/package-store'
        import {{ ExemptionStore }} from '{source}/operator/controllers/exemptions/exemption-store'
        PackageStore.init()
        ExemptionStore.init()
        const objects = JSON.parse(readFileSync(0))
        console.log(JSON.stringify(await judge(objects, {{ validator, networkPolicies, convertSsoToClient }})))"""
    packages = ["pepr", "kubernetes-fluent-client", "kubernetes-fluent-client/dist/fluent/shared-types", "uuid"]
    program = folder / "judge.mjs"
    run("npx", "--yes", "esbuild@0.28.2", "--bundle", "--platform=node", "--format=esm", f"--outfile={program}",
        *(f"--alias:{package}={stand_in}" for package in packages), input=entry)

    def judge(objects):
        pods = [{"kind": "Pod", "metadata": found["metadata"] | found["spec"]["template"]["metadata"], "spec": found["spec"]["template"]["spec"]}
                for found in objects if "template" in found.get("spec", {})]
        return json.loads(run("node", program, input=json.dumps(objects + pods)))

    return judge


if __name__ == "__main__":
    unittest.main()
