"""Rollouts under write load, while pods are down or the new template is broken. Each ends with three healthy pods."""

import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import images
from gitops_scenarios import keeps_secrets, serves_all_names
from machines import LIMIT_S, run, wait_for
from release import NODE_PODS, UPGRADE

PODS = [f"peat-gateway-{ordinal}" for ordinal in range(3)]
RESTART = "kubectl rollout restart statefulset peat-gateway"
STATUS = "kubectl rollout status statefulset peat-gateway"
# The chart's schema accepts this value, and the gateway exits because of it.
REJECTED = "--set settings.PEAT_LOG_FORMAT=xml"
# How long pods are watched for a restart that must not happen. The controller acts within milliseconds.
WATCH_S = 8


def changed_template():
    return f"--set-string podAnnotations.changed={time.time_ns()}"


def instances(site, pods):
    """Returns what changes when one of these pods is deleted or its gateway restarts."""
    found = [pod for pod in site.get(NODE_PODS)["items"] if pod["metadata"]["name"] in pods]
    return {pod["metadata"]["name"]: (pod["metadata"]["uid"], pod["metadata"].get("deletionTimestamp"),
                                      [status["restartCount"] for status in pod["status"].get("containerStatuses", [])])
            for pod in found}


@contextmanager
def others_untouched(site, pod):
    """Asserts that no pod except `pod` is restarted in the block, or shortly after it."""
    others = [other for other in PODS if other != pod]
    before = instances(site, others)
    yield
    time.sleep(WATCH_S)
    assert instances(site, others) == before, f"the rollout restarted another pod than {pod}"


@contextmanager
def down(site, pod):
    """Keeps a pod from being scheduled again. The machines of the other pods can still run the chart's hooks."""
    taken = ",".join(f"node{site.machine_of(other)}" for other in PODS if other != pod)
    site.shell(f"kubectl cordon --selector 'kubernetes.io/hostname notin ({taken})'; kubectl delete pod {pod}")
    yield
    site.shell("kubectl uncordon --selector kubernetes.io/os=linux")


def pause_reason(site):
    return site.get("statefulset peat-gateway")["metadata"]["annotations"].get("peat-gateway/rollouts-paused")


def outdated_pods(site):
    latest = site.get("statefulset peat-gateway")["status"]["updateRevision"]
    return [pod["metadata"]["name"] for pod in site.get(NODE_PODS)["items"]
            if pod["metadata"]["labels"]["controller-revision-hash"] != latest]


class Rollout:
    """A command that starts a rollout and waits for it, running in the background."""

    def __init__(self, site, command):
        self.site = site
        revision = self.revision()
        self.process = subprocess.Popen([*site.enter(), "bash", "-euc", command], stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True)
        wait_for("the rollout to start", lambda: self.revision() != revision)

    def revision(self):
        return self.site.get("statefulset peat-gateway")["status"]["updateRevision"]

    def assert_waiting(self):
        assert self.process.poll() is None, f"the rollout was reported as finished: {self.process.stdout.read()}"

    def finish(self):
        output = self.process.communicate(timeout=LIMIT_S)[0]
        assert self.process.returncode == 0, output
        assert not outdated_pods(self.site), f"the rollout was reported as finished too early: {output}"
        self.site.settled()
        wait_for("rollouts to resume", lambda: not pause_reason(self.site))


def helm_rollout(site, options):
    return Rollout(site, f"{UPGRADE} {options} --wait --timeout 15m")


def wait_reported(site, reason):
    wait_for(f"/health to report '{reason}'", lambda: reason in site.health())


def pod_down(site):
    # Helm 4's --wait fails as soon as it sees a pod that is unschedulable or keeps crashing.
    starts = [f"{UPGRADE} {changed_template()}", RESTART, RESTART]
    with site.load():
        for pod, start in zip(PODS, starts):
            with down(site, pod), others_untouched(site, pod):
                rollout = Rollout(site, f"{start}; {STATUS}")
                wait_reported(site, "the rollout is waiting")
                wait_for(f"{pod} to be updated first", lambda: pod not in outdated_pods(site))
                if pod == PODS[0]:
                    # This is longer than an ordinary restart may take.
                    time.sleep(30)
                rollout.assert_waiting()
                assert pod == PODS[2] or f"{pod} is down" in site.manual("Find out why a rollout is waiting")
            rollout.finish()


def overlapping_rollouts(site):
    with site.load():
        # The controller deletes pod 2 before anything can raise the partition.
        site.shell(f"{RESTART}; kubectl delete pod {PODS[0]} --wait=false")
        wait_for("the rollout to finish", lambda: not outdated_pods(site))
        site.settled()
        # A second rollout starts while the first is restarting pod 1.
        site.shell(RESTART)
        wait_for("pod 1 to terminate", lambda: site.get(f"pod {PODS[1]}")["metadata"].get("deletionTimestamp"))
        # `kubectl rollout status` may return early here, while the terminating pods are still ready.
        rollout = Rollout(site, RESTART)
        wait_for("the rollout to finish", lambda: not outdated_pods(site))
        rollout.finish()


def machine_down(site):
    pod = next(pod for pod in PODS if site.machine_of(pod))
    site.cli(f"cluster transfer --to {pod}")
    site.settled()
    machine = site.machine_of(pod)
    with others_untouched(site, pod):
        site.power_off(machine)
        began = time.monotonic()
        wait_for("rollouts to pause", lambda: pause_reason(site))
        print(f"    rollouts were paused {time.monotonic() - began:.1f} s after the leader's machine lost power")
        rollout = helm_rollout(site, changed_template())
        wait_reported(site, f"{pod} is down")
    with site.load():
        with others_untouched(site, pod):
            wait_for("the lost pod to be deleted", lambda: site.get(f"pod {pod}")["metadata"].get("deletionTimestamp"))
        rollout.assert_waiting()
        site.manual("A machine never comes back", before=f"NODE=node{machine} POD={pod}")
        rollout.finish()
    site.power_on(machine)


def rejected_value(site):
    def wait_rejected(pod):
        wait_for(f"{pod} to reject the value", lambda: "neither text nor json" in site.shell(f"kubectl logs {pod}"))
        wait_reported(site, f"{pod} is failing with the new template")

    with site.load():
        with others_untouched(site, PODS[2]):
            site.shell(f"{UPGRADE} {REJECTED}")
            wait_rejected(PODS[2])
            wait_for("a pause, so that no other pod is recreated from that template", lambda: pause_reason(site))
            Rollout(site, site.block("Recover from a bad configuration")).finish()
        with others_untouched(site, PODS[0]):
            with down(site, PODS[0]):
                site.shell(f"{UPGRADE} {REJECTED}")
                wait_for("pod 0 to be updated first", lambda: PODS[0] not in outdated_pods(site))
            wait_rejected(PODS[0])
        Rollout(site, f"{UPGRADE} --set settings.PEAT_LOG_FORMAT=json {changed_template()}; {STATUS}").finish()


def forced_rollout(site):
    with down(site, PODS[0]):
        site.shell(RESTART)
        wait_reported(site, "the rollout is waiting")
        assert "rollouts are paused" in site.shell(f"{UPGRADE} --set guardRollouts=false", fails=True)
        before = instances(site, PODS[2:])
        site.manual("Force a rollout")
        wait_for("pod 2 to restart", lambda: instances(site, PODS[2:]) != before)
    site.shell(STATUS)
    site.manual("Force a rollout", 2)
    site.settled()
    assert site.get("statefulset peat-gateway")["metadata"]["annotations"]["peat-gateway/guard-rollouts"] == "true"


def install_again(site, chart_and_options):
    site.manual("Uninstall")
    site.manual("Uninstall", 1)
    site.reset_values()
    site.shell(f"helm install peat-gateway {chart_and_options} --values values.yaml --wait")
    site.manual("Reach the API")
    site.cli("org create acme --display-name Acme")


def assert_helm_rejects_upgrade_with_a_pod_down(site):
    with down(site, PODS[0]), others_untouched(site, PODS[0]):
        assert "would lose the quorum" in site.shell(f"{UPGRADE} --set image.tag={images.VERSION}", fails=True)
    site.shell(STATUS)


def without_kubernetes_api(site):
    install_again(site, "chart/peat-gateway --set followStatefulSet=false")
    with site.load():
        assert_helm_rejects_upgrade_with_a_pod_down(site)
        helm_rollout(site, "--set followStatefulSet=true").finish()


def upgrade(site):
    commit = Path("tests/fixtures/compat/previous").read_text().strip()
    run("bash", "-euo", "pipefail", "-c", f"git archive --prefix=previous-chart/ {commit}:chart/peat-gateway | tar -xC {site.root}")
    install_again(site, "./previous-chart --set image.tag=previous")
    cluster = site.settled()["cluster_id"]
    with site.load(), keeps_secrets(site):
        with down(site, PODS[0]), others_untouched(site, PODS[0]):
            wait_for("the previous release to pause rollouts", lambda: pause_reason(site))
            rollout = Rollout(site, f"{UPGRADE} --set image.tag={images.VERSION}; {STATUS}")
            wait_reported(site, "the rollout is waiting")
        rollout.finish()
        Rollout(site, "helm rollback peat-gateway --wait").finish()
        site.keep({"image": {"tag": images.VERSION}})
        site.manual("Upgrade and restart")
        assert not outdated_pods(site)
        assert site.settled()["cluster_id"] == cluster
        with down(site, PODS[0]):
            wait_for("the upgraded release to pause rollouts", lambda: pause_reason(site))
        site.settled()
    serves_all_names(site)
    site.cli("org get acme")
