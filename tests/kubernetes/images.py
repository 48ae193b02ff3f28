"""Builds the images for a test run in a private image store, without pulling any."""

import os
import re
import shutil
from pathlib import Path

from machines import run

REPOSITORY = "registry.example/peat-gateway"
VERSION = re.search(r"^appVersion: (.*)", Path("chart/peat-gateway/Chart.yaml").read_text(), re.M)[1]
# Containers run without cgroups and systemd, which a build machine may not offer.
CONTAINERS_CONF = """
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=20000:20000", "nproc=30000:30000"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "crun"
"""


def store(root):
    """Returns the environment variables that point buildah and podman at the run's image store."""
    return [f"CONTAINERS_CONF={root}/containers.conf", f"CONTAINERS_STORAGE_CONF={root}/storage.conf"]


def build(root, binaries):
    """Writes image archives to `root`/images: the gateway for each tag in `binaries`, and busybox for sandboxes and probes.

    The gateway's images are the variant without a shell, so a template or a runbook that needs another program fails.
    Each stripped binary is kept in `root`, named after its tag.
    """
    (root / "images").mkdir()
    (root / "containers.conf").write_text(CONTAINERS_CONF + f'tmp_dir = "{root}/podman"\n')
    (root / "storage.conf").write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{root}/store"\nrunroot = "{root}/run"\n')

    def offline(*command):
        return run("unshare", "--net", "env", *store(root), *command).strip()

    def from_scratch(name, content, *configuration):
        container = offline("buildah", "from", "scratch")
        offline("buildah", "add", container, content, "/")
        offline("buildah", "config", *configuration, container)
        offline("buildah", "commit", "--rm", container, name)

    def export(name, file):
        offline("buildah", "push", name, f"docker-archive:{root}/images/{file}.tar:{name}")

    from_scratch("localhost/busybox:1", shutil.which("busybox"), "--entrypoint", '["/busybox", "sleep", "2147483647"]')
    export("localhost/busybox:1", "busybox")
    base = "localhost/base:1"
    from_scratch(base, os.environ["IMAGE_BASE"], "--env", "PATH=/usr/local/bin:/usr/bin:/bin")
    for tag, binary in binaries.items():
        run("strip", "-o", root / tag, binary)
        offline(".ci/lib/image", root / tag, f"{REPOSITORY}:{tag}", "--pull=never", "--isolation=chroot",
                "--target=distroless", f"--build-context=base=docker-image://{base}")
        export(f"{REPOSITORY}:{tag}", tag)
