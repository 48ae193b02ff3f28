"""A real Kubernetes cluster whose machines are process trees in Linux namespaces, with no external route."""

import json
import os
import signal
import subprocess
import time
from pathlib import Path

SCRIPT = Path(__file__).resolve().with_name("machine.sh")
NODES = 5
# A machine on the same switch that is not part of the Kubernetes cluster.
OUTSIDE = 9
VOLUMES = 60
# Timeout for a command or a condition, sized for a busy machine.
LIMIT_S = 420


def run(*command, fails=False, **options):
    """Returns a command's stdout. With `fails`, asserts that the command fails and returns stdout and stderr."""
    ended = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, **options)
    assert bool(ended.returncode) == fails, f"{command[-1]}: code {ended.returncode}\n{ended.stdout}{ended.stderr}"
    return ended.stdout + ended.stderr if fails else ended.stdout


def wait_for(what, probe):
    """Polls `probe` and returns its first truthy result. A failed assertion in the probe is retried."""
    end, last = time.monotonic() + LIMIT_S, None
    while time.monotonic() < end:
        try:
            if last := probe():
                return last
        except AssertionError as failure:
            last = failure
        time.sleep(0.5)
    raise AssertionError(f"waited {LIMIT_S} s for {what}; last status: {last}")


def address(number):
    return f"10.200.0.{number + 1}"


class Machines:
    def __init__(self, root):
        self.root = root
        # By machine number: the machine's `unshare` process and the PID of its init process.
        self.running = {}

    def start(self):
        for number in range(NODES):
            self.power_on(number)
        self.boot(OUTSIDE)
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        self.apply({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
                    "metadata": {"name": "test", "annotations": default}, "provisioner": "kubernetes.io/no-provisioner",
                    "allowVolumeExpansion": True},
                   *(self.volume(f"volume-{number}", "ReadWriteOnce") for number in range(VOLUMES)),
                   *(self.volume(f"shared-{number}", "ReadWriteMany") for number in range(2)))

    def volume(self, name, access):
        """Describes a volume that every machine can mount, like a network disk."""
        path = self.root / "volumes" / name
        path.mkdir(parents=True)
        # The kubelet doesn't apply fsGroup to hostPath volumes.
        path.chmod(0o777)
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
                "spec": {"capacity": {"storage": "20Gi"}, "accessModes": [access], "storageClassName": "test",
                         "hostPath": {"path": str(path)}}}

    def boot(self, number):
        booted = self.root / str(number) / "booted"
        booted.parent.mkdir(exist_ok=True)
        booted.unlink(missing_ok=True)
        namespaces = "unshare --fork --pid --kill-child --mount-proc --net --mount --uts --ipc".split()
        holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *namespaces, SCRIPT, "boot", self.root, str(number)],
                                  stderr=subprocess.DEVNULL)
        wait_for(f"machine {number} to boot", lambda: booted.exists() or holder.poll() is not None)
        log = booted.with_name("machine.log")
        assert booted.exists(), f"machine {number} failed to boot: {log.read_text() if log.exists() else 'unshare failed'}"
        first = run("pgrep", "--parent", str(holder.pid)).strip()
        self.running[number] = holder, first
        if number:
            port = f"port{first}"
            run(*f"ip link add {port} netns {self.running[0][1]} type veth peer name eth0 netns {first}".split())
            self.shell(f"ip link set {port} master switch up")
            self.shell(f"ip address add {address(number)}/24 dev eth0; ip link set eth0 up", number)

    def power_on(self, number):
        self.boot(number)
        for other in set(range(NODES)) - {number}:
            self.shell(f"ip route add 10.244.{other}.0/24 via {address(other)}", number)
        for step in ["node"] if number else ["control_plane", "node"]:
            run(*self.enter(number), SCRIPT, step, self.root, str(number))

    def power_off(self, number):
        holder, first = self.running.pop(number)
        if number:
            self.shell(f"ip link delete port{first}")
        os.kill(int(first), signal.SIGKILL)
        holder.wait()

    def stop(self):
        for holder, _ in self.running.values():
            holder.kill()
            holder.wait()

    def enter(self, number=0):
        """Returns the command prefix that runs a command on a machine, in a clean environment."""
        return ["nsenter", "--target", self.running[number][1], "--all", f"--wdns={self.root}", "env", "-i",
                f"PATH={os.environ['PATH']}", f"HOME={self.root}", f"KUBECONFIG={self.root}/kubeconfig"]

    def shell(self, script, number=0, **options):
        return run(*self.enter(number), "bash", "-euo", "pipefail", "-c", script, **options)

    def get(self, what):
        return json.loads(self.shell(f"kubectl get {what} --output json"))

    def apply(self, *objects):
        self.shell("kubectl apply --filename -", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
