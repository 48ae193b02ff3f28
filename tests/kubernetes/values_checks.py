"""Checks of the values that most charts have, such as names, accounts, placement, resources, volumes, probes and Services."""

import json
import shutil
import tempfile
import unittest
from pathlib import Path

import yaml

from machines import run
from migration_checks import item, upgrade
from schema import CHART

NODE_AFFINITY = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
    {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}]}}
SIDECAR = {"name": "shipper", "image": "shipper:1", "args": ["a: b", "{{ c }}"]}
INIT = {"name": "prepare", "image": "prepare:1"}
DNS = {"options": [{"name": "ndots", "value": "2"}]}
# Turns on every optional object except the maintenance Job, which excludes the import.
EVERYTHING = {
    "settings": {"PEAT_PUBLIC_URL": "https://peat.example"},
    "ingress": {"enabled": True},
    "httpRoute": {"enabled": True, "parentRefs": [{"name": "edge"}]},
    "trustedProxy": {"namespace": "ingress", "podLabels": {"app": "proxy"}},
    "networkPolicy": {"egress": [{"to": [{"ipBlock": {"cidr": "2001:db8::/32"}}]}]},
    "monitoring": {"serviceMonitor": True, "alerts": True, "dashboard": True},
    "import": {"claimName": "old"},
}
CUSTOM = {
    "nameOverride": "hub",
    "fullnameOverride": "x" * 70,
    "global": {"openshift": True, "imageRegistry": "mirror.example:5000/team/"},
    "serviceAccount": {"create": False, "name": "existing"},
    "affinity": {"nodeAffinity": NODE_AFFINITY},
    "extraContainers": [SIDECAR],
    "extraInitContainers": [INIT],
    "dnsConfig": DNS,
}
MAINTENANCE = {"replicas": 0, "maintenance": {"args": ["cluster"]}}


def template(values, release="release", chart=CHART, flags=(), **options):
    command = f"helm template {release} {chart} --namespace peat --kube-version 1.34.0 --api-versions v1/Pod --values -"
    return run(*command.split(), *flags, input=json.dumps(values), **options)


def render(values, **options):
    return [found for found in yaml.load_all(template(values, **options), yaml.CSafeLoader) if found]


def of_kind(objects, kind):
    return [found for found in objects if found["kind"] == kind]


def pods(objects):
    """Returns the template of every pod that the objects create."""
    workloads = [found["spec"]["template"] for found in objects if "template" in found.get("spec", {})]
    return workloads + of_kind(objects, "Pod")


def stateful_set(objects):
    [found] = of_kind(objects, "StatefulSet")
    return found


def gateway(objects):
    return stateful_set(objects)["spec"]["template"]["spec"]


def claims(objects):
    return stateful_set(objects)["spec"]["volumeClaimTemplates"]


def variables(objects):
    return {entry["name"]: entry.get("value") for entry in gateway(objects)["containers"][0]["env"]}


def families(objects):
    """Returns the IP family fields of each Service, keyed by its name without the prefix."""
    prefix = stateful_set(objects)["metadata"]["name"]
    return {one["metadata"]["name"].removeprefix(prefix)[1:6] or "api": (one["spec"].get("ipFamilyPolicy"), one["spec"].get("ipFamilies"))
            for one in of_kind(objects, "Service")}


class UsualValues(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.default = render(EVERYTHING)
        cls.custom = render(EVERYTHING | CUSTOM)
        cls.every_pod = pods(cls.custom) + pods(render(CUSTOM | MAINTENANCE))
        cls.other = render({
            "nameOverride": "hub",
            "serviceAccount": {"name": "123", "annotations": {"eks.amazonaws.com/role-arn": "arn"}},
            "affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}},
            "topologySpreadConstraints": [{"topologyKey": "rack", "maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
            "global": {"openshift": {"enabled": True}},
            "podSecurityContext": {"runAsUser": 1000680000},
            "service": {"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv6", "IPv4"]},
            "mesh": {"advertise": "a.example,[2001:db8::1]:31204", "sharedPort": 11203, "sharedAdvertise": "b.example",
                     "service": {"ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv4"]}},
        })

    def test_overrides_replace_every_name_and_label(self):
        self.assertEqual(stateful_set(self.default)["metadata"]["name"], "release-peat-gateway")
        self.assertEqual(stateful_set(self.other)["metadata"]["name"], "release-hub")
        self.assertEqual(stateful_set(render({"fullnameOverride": "x" * 45}))["metadata"]["name"], "x" * 45)
        text = json.dumps([self.custom, self.every_pod])
        self.assertNotRegex(text, r'release-(peat-gateway|hub)|"app.kubernetes.io/name": "(?!hub")')
        for found in self.custom:
            self.assertRegex(found["metadata"]["name"], "^x{36}")

    def test_long_names_stay_distinct_and_within_the_limits(self):
        long_releases = [render(MAINTENANCE, release="r" * 52 + last) for last in "ab"]
        self.assertEqual(len({stateful_set(objects)["metadata"]["name"] for objects in long_releases}), 2)
        for objects in [self.custom, *long_releases]:
            # A pod's revision label adds 11 characters to the name of its StatefulSet.
            self.assertLessEqual(len(stateful_set(objects)["metadata"]["name"]), 52)
            names = [(found["kind"], found["metadata"]["name"]) for found in objects]
            self.assertEqual(len(names), len(set(names)))
            for _, name in names:
                self.assertRegex(name, "^[a-z][-a-z0-9]{0,61}[a-z0-9]$")

    def test_an_installed_release_cannot_be_renamed(self):
        def installed(name, app, chart="peat-gateway-0.1.0"):
            selector = {"matchLabels": {"app.kubernetes.io/name": app}}
            return item("StatefulSet", name, labels={"helm.sh/chart": chart}) | {"spec": {"selector": selector}}

        self.assertIn("fullnameOverride=before and nameOverride=hub", upgrade([installed("before", "hub")], fails=True))
        # Another alias of this chart in the same release is no reason to fail.
        upgrade([installed("second", "second", chart="second-0.1.0")])

    def test_the_service_account_is_created_or_only_bound(self):
        for objects, name, is_created in [(self.default, "release-peat-gateway", True), (self.other, "123", True),
                                          (self.custom, "existing", False)]:
            self.assertEqual(gateway(objects)["serviceAccountName"], name)
            accounts = {one["metadata"]["name"] for one in of_kind(objects, "ServiceAccount")}
            self.assertEqual(name in accounts, is_created)
            [binding] = [one for one in of_kind(objects, "RoleBinding") if one["roleRef"]["name"] == stateful_set(objects)["metadata"]["name"]]
            self.assertEqual([subject["name"] for subject in binding["subjects"]], [name])
            for pod in pods(objects):
                self.assertIn(pod["spec"].get("serviceAccountName"), {None, name, *accounts})
        [account] = [one for one in of_kind(self.other, "ServiceAccount") if one["metadata"]["name"] == "123"]
        self.assertEqual(account["metadata"]["annotations"]["eks.amazonaws.com/role-arn"], "arn")

    def test_a_node_affinity_applies_to_every_pod_and_keeps_the_gateways_apart(self):
        for pod in self.every_pod:
            self.assertEqual(pod["spec"]["affinity"]["nodeAffinity"], NODE_AFFINITY)
        [rule] = gateway(self.custom)["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        self.assertEqual(rule["labelSelector"], stateful_set(self.custom)["spec"]["selector"])

    def test_the_users_own_rules_replace_the_default_spread(self):
        pod = gateway(self.other)
        self.assertEqual(pod["affinity"], {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}})
        [constraint] = pod["topologySpreadConstraints"]
        self.assertEqual((constraint["topologyKey"], constraint["labelSelector"]), ("rack", stateful_set(self.other)["spec"]["selector"]))

    def test_sidecars_run_beside_the_gateway_but_not_in_jobs_which_would_never_complete(self):
        pod = gateway(self.custom)
        self.assertEqual((pod["containers"][0]["name"], pod["containers"][-1], pod["initContainers"][-1]), ("gateway", SIDECAR, INIT))
        self.assertEqual([one["spec"] for one in pods(self.custom) if SIDECAR in one["spec"]["containers"]], [pod])

    def test_claims_are_retained_unless_the_policy_deletes_them(self):
        for objects, policy in [(self.default, "Retain"), (self.other, "Delete")]:
            self.assertEqual(stateful_set(objects)["spec"]["persistentVolumeClaimRetentionPolicy"],
                             {"whenDeleted": policy, "whenScaled": policy})

    def test_on_openshift_no_pod_requests_the_default_ids_and_dns_is_reachable(self):
        self.assertEqual(gateway(self.default)["securityContext"]["runAsUser"], 10001)
        for pod in self.every_pod:
            self.assertNotRegex(json.dumps(pod), '"(runAsUser|runAsGroup|fsGroup)"')
            self.assertTrue(pod["spec"]["securityContext"]["runAsNonRoot"])
        context = gateway(self.other)["securityContext"]
        self.assertEqual((context["runAsUser"], context.get("fsGroup")), (1000680000, None))
        for policy in of_kind(self.custom, "NetworkPolicy"):
            ports = {port.get("port") for rule in policy["spec"].get("egress", []) for port in rule.get("ports", [])}
            self.assertEqual(53 in ports, 5353 in ports, policy["metadata"]["name"])
        self.assertNotIn("5353", json.dumps([one["spec"] for one in of_kind(self.default, "NetworkPolicy")]))

    def test_listeners_and_services_use_every_ip_family_by_default(self):
        found = variables(self.default)
        self.assertEqual([found[f"PEAT_{use}_BIND"] for use in ("GATEWAY", "PEER", "MESH")], ["[::]:8080", "[::]:7400", "[::]:11204"])
        both = ("PreferDualStack", None)
        self.assertEqual(families(self.default), {"api": both, "mesh": both, "proxy": both, "peers": (None, None)})
        self.assertEqual(families(self.other), {"api": ("RequireDualStack", ["IPv6", "IPv4"]), "mesh": ("SingleStack", ["IPv4"]),
                                                "peers": (None, ["IPv6"])})
        self.assertEqual(families(render({"bindAddress": "0.0.0.0"}))["api"], (None, None))

    def test_advertised_addresses_may_be_a_string(self):
        found = variables(self.other)
        self.assertEqual((found["PEAT_MESH_ADVERTISE"], found["PEAT_MESH_SHARED_ADVERTISE"]), ("a.example,[2001:db8::1]:31204", "b.example"))

    def test_the_global_registry_and_dns_options_apply_to_every_pod(self):
        for pod in self.every_pod:
            self.assertEqual(pod["spec"]["dnsConfig"], DNS)
            for container in pod["spec"]["containers"] + pod["spec"].get("initContainers", []):
                if container not in (SIDECAR, INIT):
                    self.assertRegex(container["image"], r"^mirror\.example:5000/team/peat-gateway:[0-9.]+$")
        objects = render({"global": {"imageRegistry": "mirror.example"}, "image": {"repository": "old.example/a/gateway:1"},
                          "secretsJob": {"image": "library/gateway:2"}})
        self.assertEqual({pod["spec"]["containers"][0]["image"] for pod in pods(objects)},
                         {"mirror.example/a/gateway:1", "mirror.example/library/gateway:2"})

    def test_load_balancers_get_their_source_ranges_and_class(self):
        fields = {"loadBalancerSourceRanges": ["192.0.2.0/24"], "loadBalancerClass": "example/internal"}
        for kind, count in [("LoadBalancer", 2), ("ClusterIP", 0)]:
            services = of_kind(render({"service": fields | {"type": kind}, "mesh": {"service": fields | {"type": kind}}}), "Service")
            self.assertEqual([{key: one["spec"].get(key) for key in fields} for one in services].count(fields), count)

    def test_the_default_requests_are_those_of_the_sizing_page_and_never_exceed_a_limit(self):
        def requests(objects):
            return gateway(objects)["containers"][0]["resources"]["requests"]

        default = requests(self.default)
        self.assertIn(f"requests {default['cpu']} core and {default['memory'].removesuffix('Gi')} GiB",
                      Path("docs/operations/sizing.md").read_text())
        for limits, expected in [({"cpu": "500m", "memory": "1G"},) * 2, ({"cpu": 0.5, "memory": 10**9},) * 2,
                                 ({"cpu": "2", "memory": "2.5Gi"}, default)]:
            self.assertEqual(requests(render({"resources": {"limits": limits}})), expected)
        for pod in of_kind(self.default, "Pod"):
            self.assertEqual(pod["spec"]["containers"][0]["resources"]["requests"], {"cpu": "100m", "memory": "128Mi"})

    def test_a_low_memory_limit_does_not_block_an_upgrade(self):
        self.assertIn('"memory":"256Mi"', template({"resources": {"limits": {"memory": "256Mi"}}}, flags=["--is-upgrade"]))

    def test_released_values_render_the_released_claim_template(self):
        def released(size, **more):
            spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}} | more
            return [{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": spec}]

        self.assertEqual(claims(self.default), released("10Gi"))
        values = {"persistence": {"size": "1Ti", "storageClass": "ssd"}, "fileSinks": {"claimName": "files"}}
        self.assertEqual(claims(render(values)), released("1Ti", storageClassName="ssd"))

    def test_file_sinks_can_have_a_volume_per_pod(self):
        metadata = {"labels": {"backup": "true"}, "annotations": {"a/b": "c: d"}}
        objects = render({"persistence": metadata | {"storageClass": "ssd"}, "fileSinks": {"size": "20Gi"}})
        self.assertEqual([(one["metadata"], one["spec"]["storageClassName"], one["spec"]["resources"]["requests"]["storage"]) for one in claims(objects)],
                         [(metadata | {"name": "data"}, "ssd", "10Gi"), (metadata | {"name": "sinks"}, "ssd", "20Gi")])
        pod = gateway(objects)
        self.assertIn({"name": "sinks", "mountPath": variables(objects)["PEAT_FILE_SINK_DIR"]}, pod["containers"][0]["volumeMounts"])
        self.assertNotIn("sinks", [volume["name"] for volume in pod["volumes"]])
        # The upgrade has default values, so it would remove the volume.
        installed = item("StatefulSet", "peat-gateway", release="") | {"spec": {"volumeClaimTemplates": claims(objects)}}
        self.assertIn("--cascade=orphan", upgrade([installed], fails=True))

    def test_probes_keep_the_defaults_that_are_not_overridden(self):
        def timing(objects, name):
            probe = gateway(objects)["containers"][0][name]
            return probe["httpGet"]["path"], probe["periodSeconds"], probe["failureThreshold"], probe.get("successThreshold")

        names = ["startupProbe", "livenessProbe", "readinessProbe"]
        self.assertEqual([timing(self.default, name) for name in names], [("/livez", 2, 300, None), ("/livez", 10, 6, None), ("/readyz", 2, 3, 3)])
        objects = render(dict.fromkeys(names, {"periodSeconds": 1}))
        self.assertEqual([timing(objects, name) for name in names], [("/livez", 1, 300, None), ("/livez", 1, 6, None), ("/readyz", 1, 3, 5)])

    def test_the_disruption_budget_can_be_changed_or_omitted(self):
        fields = {"maxUnavailable": 2, "unhealthyPodEvictionPolicy": "AlwaysAllow"}
        [budget] = of_kind(render({"replicas": 5, "podDisruptionBudget": fields}), "PodDisruptionBudget")
        self.assertEqual({key: budget["spec"][key] for key in fields}, fields)
        self.assertEqual(of_kind(render({"podDisruptionBudget": {"enabled": False}}), "PodDisruptionBudget"), [])

    def test_extra_objects_are_rendered_as_templates(self):
        objects = render({"extraObjects": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "{{ .Release.Name }}-a"}},
                                           "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{ .Release.Name }}-b"]})
        self.assertLessEqual({"release-a", "release-b"}, {one["metadata"]["name"] for one in of_kind(objects, "ConfigMap")})

    def test_values_reused_from_a_chart_without_these_values_still_render(self):
        with tempfile.TemporaryDirectory() as folder:
            chart = shutil.copytree(CHART, Path(folder, "chart"))
            values = yaml.safe_load((chart / "values.yaml").read_text())
            for key in CUSTOM.keys() | {"topologySpreadConstraints", "persistentVolumeClaimRetentionPolicy", "podDisruptionBudget",
                                        "startupProbe", "livenessProbe", "readinessProbe", "extraObjects"}:
                del values[key]
            for service in values["service"], values["mesh"]["service"]:
                del service["ipFamilyPolicy"], service["ipFamilies"], service["loadBalancerClass"], service["loadBalancerSourceRanges"]
            del values["persistence"]["labels"], values["persistence"]["annotations"], values["fileSinks"]["size"]
            (chart / "values.yaml").write_text(json.dumps(values | {"serviceAccount": {"annotations": {}}}))
            objects = render(EVERYTHING, chart=chart)
        self.assertEqual(gateway(objects), gateway(self.default))
        for kind in "ServiceAccount", "PodDisruptionBudget":
            self.assertEqual(of_kind(objects, kind), of_kind(self.default, kind))

    def test_dangerous_or_invalid_values_are_rejected_with_a_reason(self):
        for values, reasons in [
            ({"serviceAccount": {"create": False}}, ["set serviceAccount.name"]),
            ({"replicas": 0, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}, ["would delete every data volume"]),
            ({"resources": {"limits": {"memory": "256Mi"}}}, ["512Mi or more"]),
            ({"podDisruptionBudget": {"maxUnavailable": 2}}, ["would lose the quorum"]),
            ({"fileSinks": {"size": "1Gi", "claimName": "files"}}, ["set only one"]),
            ({"mesh": {"service": {"type": "NodePort", "loadBalancerSourceRanges": ["192.0.2.0/24"]}}}, ["accepts every source"]),
            ({"nameOverride": "no", "fullnameOverride": "My_Hub", "affinity": {"nodeAfinity": {}}, "global": {"openshift": "false"},
              "extraContainers": [{"name": "a"}]}, ["/nameOverride", "/fullnameOverride", "nodeAfinity", "openshift", "image"]),
        ]:
            failure = template(values, fails=True)
            for reason in reasons:
                self.assertIn(reason, failure)
