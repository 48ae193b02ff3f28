"""Produces rustdoc's JSON for the library crates of a workspace.

rustdoc runs directly, on the metadata that Clippy has already written. `cargo doc` would check the workspace again, and
RUSTC_BOOTSTRAP, which unlocks the JSON output, makes Cargo rerun build scripts.
"""
import hashlib
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

Json = Any

# The version of the output that rust_api.py and rust_syntax.py read. It can change with the toolchain.
FORMAT_VERSION = 57
# Each rustdoc process takes up to 1.3 GiB.
PROCESSES_MAX = 4
LINT = Path(__file__).resolve().parents[2] / ".ci/lib/lint"
# The same targets and features as in .ci/lint. With others, Clippy would check every crate again.
LINT_ARGUMENTS = "--quiet --workspace --all-targets --message-format json-render-diagnostics"
LINT_FEATURES = "--features=full,mutants"


class Workspace:
    def __init__(self, root: Path, features: str = LINT_FEATURES) -> None:
        self.root = root
        messages = [json.loads(line) for line in self.output([LINT, *LINT_ARGUMENTS.split(), features]).splitlines()]
        self.scripts = {one["package_id"]: one for one in messages if one["reason"] == "build-script-executed"}
        self.libraries = {one["package_id"]: one for one in messages if is_library(one)}
        workspace = json.loads(self.output("cargo metadata --format-version 1 --no-deps --locked".split()))
        self.packages = [package for package in workspace["packages"] if package["id"] in self.libraries]
        self.cache = Path(workspace["target_directory"], "compat")

    def output(self, command: list[str | Path]) -> str:
        return subprocess.check_output(command, cwd=self.root, text=True)

    def metadata_file(self, package: Json) -> Path:
        return next(Path(name) for name in self.libraries[package["id"]]["filenames"] if name.endswith(".rmeta"))

    def crates(self) -> list[Json]:
        """Returns the JSON of each library, with the names of its Cargo features under `features`."""
        self.cache.mkdir(exist_ok=True)
        with ThreadPoolExecutor(min(os.cpu_count() or 1, PROCESSES_MAX)) as pool:
            return list(pool.map(self.cached, self.packages))

    def cached(self, package: Json) -> Json:
        # A crate's metadata contains the hashes of its sources and of its dependencies.
        digest = hashlib.sha256(self.metadata_file(package).read_bytes() + Path(__file__).read_bytes()).hexdigest()
        file = self.cache / f"{package['name']}.{digest}.json"
        if not file.exists():
            for outdated in self.cache.glob(f"{package['name']}.*"):
                outdated.unlink()
            partial = file.with_suffix(".partial")
            partial.write_text(json.dumps(self.document(package)))
            partial.rename(file)
        return json.loads(file.read_text()) | {"features": list(package["features"])}

    def document(self, package: Json) -> Json:
        script = self.scripts.get(package["id"], {})
        target = self.libraries[package["id"]]["target"]
        command = ["rustdoc", target["src_path"], "--crate-name", target["name"], "--edition", target["edition"]]
        command += "--crate-type lib --cap-lints allow -Z unstable-options --document-hidden-items --output-format json -o -".split()
        linted_with = self.metadata_file(package).with_suffix(".arguments").read_text().splitlines()
        for option, value in pairwise(linted_with):
            if option in ("--cfg", "--extern", "-L"):
                command += [option, value]
        environment = os.environ | dict(script.get("env", [])) | {
            "RUSTC_BOOTSTRAP": "1",
            "OUT_DIR": script.get("out_dir", ""),
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "CARGO_PKG_NAME": package["name"],
            "CARGO_PKG_VERSION": package["version"],
        }
        crate = json.loads(subprocess.check_output(command, cwd=self.root, env=environment))
        if crate["format_version"] != FORMAT_VERSION:
            raise SystemExit(f"rustdoc wrote format {crate['format_version']}, not {FORMAT_VERSION}: update FORMAT_VERSION in "
                             f"{__file__}, and check that the gate's tests pass")
        # Most of the output is copies of other crates' blanket implementations.
        crate["index"] = {id: item for id, item in crate["index"].items()
                          if item["crate_id"] == 0 and not item["inner"].get("impl", {}).get("blanket_impl")}
        return crate


def is_library(message: Json) -> bool:
    return message["reason"] == "compiler-artifact" and "lib" in message["target"]["kind"] and not message["profile"]["test"]
