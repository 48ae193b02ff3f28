"""Checks of the API behind a load balancer: its Service, its certificate, and the warnings about the network policy."""

import base64
import json
import tempfile
import unittest
from pathlib import Path

import migration_checks
from gitops_checks import encode, helm_secret, job_args
from machines import run
from release import example, merged
from schema import CHART
from values_checks import of_kind, pods, render

EXAMPLE = example("Admin API behind a load balancer")
MANAGED = {"tls": {"api": {"source": "certManager", "issuerRef": {"name": "ca"}}}}


def named(objects, kind, suffix=""):
    [found] = [one for one in of_kind(objects, kind) if one["metadata"]["name"] == f"release-peat-gateway{suffix}"]
    return found


def warning(objects):
    return named(objects, "NetworkPolicy")["metadata"].get("annotations", {}).get("peat-gateway/warning", "")


def allowing(*ranges):
    return {"networkPolicy": {"apiFrom": [{"ipBlock": {"cidr": cidr}} for cidr in ranges]}}


def public(url):
    return {"settings": {"PEAT_PUBLIC_URL": url}}


class Exposure(unittest.TestCase):
    def test_only_an_external_service_has_a_node_port_and_a_traffic_policy(self):
        for kind, expected in [("LoadBalancer", (30443, "Local")), ("NodePort", (30443, "Local")), ("ClusterIP", (None, None))]:
            objects = render({"service": {"type": kind, "nodePort": 30443, "externalTrafficPolicy": "Local"}})
            spec = named(objects, "Service")["spec"]
            self.assertEqual((spec["ports"][0].get("nodePort"), spec.get("externalTrafficPolicy")), expected)
            self.assertEqual("blocks all clients" in warning(objects), kind != "ClusterIP")

    def test_exposed_clients_that_the_policy_blocks_are_reported(self):
        sources = {"service": {"loadBalancerSourceRanges": ["192.0.2.128/25", "192.0.3.0/24", "10.0.0.0/8", "2001:db8::/32"]}}
        route = public("https://peat.example") | {"httpRoute": {"enabled": True, "parentRefs": [{"name": "edge"}]}}
        for values, expected in [
            (EXAMPLE, "^$"),
            (example("Behind an ingress"), "^$"),
            (route, "select its pods with trustedProxy"),
            (route | {"networkPolicy": {"apiFrom": [{"namespaceSelector": {}}]}}, "^$"),
            (merged(EXAMPLE, sources | allowing("192.0.2.0/24", "10.1.2.3/32")), "clients from 192.0.3.0/24, 2001:db8::/32, but"),
            (merged(EXAMPLE, sources | allowing("0.0.0.0/0", "::/0")), "^$"),
        ]:
            self.assertRegex(warning(render(values)), expected, values)

    def test_jobs_may_send_their_token_in_plaintext_only_under_a_service_mesh(self):
        mesh = {"tls": {"api": {"source": "none"}}, "settings": {"PEAT_ALLOW_PLAIN_HTTP": True}}
        for values, scheme, allowed in [(mesh, "http", "true"), ({}, "https", None)]:
            containers = [one for pod in pods(render(values | {"import": {"claimName": "old"}})) for one in pod["spec"]["containers"]]
            variables = [{one["name"]: one.get("value") for one in container.get("env", [])} for container in containers]
            clients = [one for one in variables if "PEAT_URL" in one]
            self.assertGreaterEqual(len(clients), 2)
            for client in clients:
                self.assertEqual((client["PEAT_URL"].split(":")[0], client.get("PEAT_ALLOW_PLAIN_HTTP")), (scheme, allowed))

    def test_the_installation_prints_the_warning_unless_there_is_no_policy(self):
        def notes(values):
            command = f"helm install release {CHART} --dry-run=client --values -"
            return run(*command.split(), input=json.dumps(values)).split("NOTES:")[1]

        exposed = {"service": {"type": "LoadBalancer"}}
        self.assertRegex(notes(exposed), "(?s)certificate has no name for clients outside.*Warning: .*blocks all clients")
        self.assertNotIn("network policy", notes(exposed | {"networkPolicy": {"enabled": False}}))
        self.assertIn("set service.externalTrafficPolicy to Local", notes(exposed | allowing("192.0.2.0/24")))
        self.assertNotRegex(notes(EXAMPLE), "network policy|certificate")

    def test_the_certificate_has_the_host_of_the_public_url(self):
        def last_name(values):
            [names] = [arg for arg in job_args(migration_checks.template(values)) if arg.startswith("--api-names=")]
            return names.split(",")[-1]

        # The Job would fail on a name that isn't ASCII, and with it the upgrade.
        for url, host in [("https://Peat.Example.:8443/", "peat.example"), ("https://[2001:db8::1]:443", "2001:db8::1"),
                          ("https://p\u00e4t.example", "localhost")]:
            self.assertEqual(last_name(public(url)), host)
        spec = named(render(merged(MANAGED, EXAMPLE | {"tls": {"api": {"dnsNames": ["192.0.2.1"]}}})), "Certificate", "-api")["spec"]
        self.assertEqual((spec["dnsNames"][-1], spec["ipAddresses"]), ("peat.example", ["192.0.2.1"]))
        proxied = render(example("Behind an ingress") | MANAGED)
        self.assertNotIn("peat.example", named(proxied, "Certificate", "-api")["spec"]["dnsNames"])

    def test_a_certificate_that_helm_owns_is_reissued_for_the_public_url(self):
        with tempfile.TemporaryDirectory() as folder:
            key, ca, leaf = (Path(folder, name) for name in ("ca.key", "ca.crt", "tls.crt"))
            run(*"openssl ecparam -name prime256v1 -genkey -noout -out".split(), key)
            run(*"openssl req -x509 -new -subj /CN=old -key".split(), key, "-out", ca)
            old = helm_secret("api-tls", {"ca.crt": encode(ca.read_text()), "ca.key": encode(key.read_text())})
            values = EXAMPLE | {"tls": {"api": {"dnsNames": ["192.0.2.1"]}}, "commonLabels": {"team": "mesh"}}
            [new] = migration_checks.of_kind(migration_checks.upgrade([old], values), "Secret")
            leaf.write_bytes(base64.b64decode(new["data"]["tls.crt"]))
            run("openssl", "verify", "-CAfile", ca, "-verify_hostname", "peat.example", "-verify_ip", "192.0.2.1", leaf)
        self.assertEqual(new["metadata"]["labels"]["team"], "mesh")
