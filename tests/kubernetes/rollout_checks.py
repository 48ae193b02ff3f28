"""Checks of the rollout guard's permissions, of the upgrades that the chart rejects, and of the repair's Jobs."""

import unittest

from migration_checks import item, of_kind, template, upgrade

ENABLED = "peat-gateway/guard-rollouts"


def release(replicas, down, annotations=None):
    """Returns an installed StatefulSet and its pods, of which the ordinals `down` aren't ready."""
    stateful_set = item("StatefulSet", "peat-gateway") | {"spec": {"replicas": replicas}}
    stateful_set["metadata"]["annotations"] |= annotations or {}
    return [stateful_set, *(item("Pod", f"peat-gateway-{ordinal}")
                            | {"status": {"conditions": [{"type": "Ready", "status": str(ordinal not in down)}]}}
                            for ordinal in range(replicas))]


def repair_jobs(rendered: str) -> dict[str, dict]:
    """Returns the repair's Jobs by the word that follows the release's name."""
    jobs = [job for job in of_kind(rendered, "Job") if job["metadata"]["labels"].get("app.kubernetes.io/component") == "repair"]
    return {job["metadata"]["name"].split("-")[2]: job for job in jobs}


class Rollouts(unittest.TestCase):
    def test_the_guard_and_its_permissions_are_turned_on_together(self):
        for values, is_on in [({}, True), ({"guardRollouts": False}, False), ({"followStatefulSet": False}, False)]:
            rendered = template(values)
            [stateful_set] = of_kind(rendered, "StatefulSet")
            self.assertEqual(ENABLED in stateful_set["metadata"]["annotations"], is_on)
            self.assertNotIn("updateStrategy", stateful_set["spec"], "an upgrade would reset the partition")
            rules = [rule for role in of_kind(rendered, "Role") if role["metadata"]["name"] == "peat-gateway"
                     for rule in role["rules"]]
            self.assertTrue(all(rule["resourceNames"] for rule in rules))
            granted = {(verb, resource) for rule in rules for verb in rule["verbs"] for resource in rule["resources"]}
            for needed in [("patch", "statefulsets"), ("patch", "statefulsets/status"), ("delete", "pods"), ("patch", "pods/status")]:
                self.assertEqual(needed in granted, is_on, needed)

    def test_pods_without_the_guard_are_not_upgraded_if_that_loses_the_quorum(self):
        self.assertIn("not ready: peat-gateway-1", upgrade(release(3, down={1}), fails=True))
        # The highest pod restarts first anyway, and without a quorum the upgrade may be the fix.
        for safe in [release(3, down={2}), release(3, down={0, 1}), release(5, down={0}), release(3, {0}, {ENABLED: "true"})]:
            upgrade(safe)

    def test_helm_adds_a_repair_only_to_the_upgrade_of_a_release_whose_pods_are_down(self):
        guarded = {ENABLED: "true"}
        crashing, pending = release(3, {2}, guarded), release(3, {0}, guarded)
        crashing[-1]["status"]["containerStatuses"] = [{"name": "gateway", "restartCount": 2}]
        pending[1]["status"]["phase"] = "Pending"
        without_pods = release(3, {}, guarded)[:1]
        stopped_during_pause = release(0, {}, guarded | {"peat-gateway/rollouts-paused": "a pod is down"})
        for healthy in [release(3, {}, guarded), release(3, {1}, guarded), release(0, {}, guarded), release(3, {})[1:]]:
            [(role, job)] = repair_jobs(upgrade(healthy)).items()
            self.assertEqual((role, job["metadata"]["annotations"]["helm.sh/hook"]), ("rollback", "post-rollback"))
        for down in [release(3, {0, 1}, guarded), crashing, pending, without_pods, stopped_during_pause]:
            rendered = upgrade(down)
            jobs = repair_jobs(rendered)
            self.assertNotIn("helm.sh/hook", jobs["repair"]["metadata"]["annotations"])
            waiting = jobs["wait"]["metadata"]["name"]
            self.assertTrue(jobs["wait"]["spec"]["suspend"])
            self.assertIn(f"--resume-job={waiting}", jobs["repair"]["spec"]["template"]["spec"]["containers"][0]["args"])
            rules = [rule for role in of_kind(rendered, "Role") for rule in role["rules"] if "jobs" in rule["resources"]]
            self.assertEqual([(rule["resourceNames"], rule["verbs"]) for rule in rules], [([waiting], ["patch"])])

    def test_without_cluster_access_each_deployment_has_its_own_repair(self):
        first, second = (repair_jobs(template({"settings": {"PEAT_LOG": level}})) for level in ("info", "debug"))
        self.assertEqual(list(first), ["repair"])
        self.assertNotEqual(first["repair"]["metadata"]["name"], second["repair"]["metadata"]["name"])
        for values in [{"guardRollouts": False}, {"followStatefulSet": False}, {"replicas": 0}]:
            self.assertEqual(repair_jobs(template(values)), {})

    def test_the_repair_can_reach_the_kubernetes_api_if_egress_is_restricted(self):
        api = {"to": [{"ipBlock": {"cidr": "192.0.2.1/32"}}]}
        rendered = template({"networkPolicy": {"egress": [api]}})
        labels = repair_jobs(rendered)["repair"]["spec"]["template"]["metadata"]["labels"]
        [policy] = [policy["spec"] for policy in of_kind(rendered, "NetworkPolicy")
                    if policy["spec"]["podSelector"]["matchLabels"].items() <= labels.items()]
        self.assertIn(api, policy["egress"])
