"""Produces rustdoc's JSON for the library crates of a workspace.

rustdoc runs directly, on the metadata that Clippy has already written. `cargo doc` would check the workspace again, and
RUSTC_BOOTSTRAP, which unlocks the JSON output, makes Cargo rerun build scripts.
"""
import hashlib
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = Any

# The version of the output that rust_api.py and rust_syntax.py read. It can change with the toolchain.
FORMAT_VERSION = 57
# Each rustdoc process takes up to 1.3 GiB.
PROCESSES_MAX = 4
# The same as in .ci/test. With other arguments, Clippy would check every crate again.
CLIPPY = "clippy --quiet --workspace --all-targets --all-features --locked --message-format json-render-diagnostics -- -D warnings"


class Workspace:
    def __init__(self, root: Path) -> None:
        self.root = root
        messages = [json.loads(line) for line in self.cargo(CLIPPY).splitlines()]
        self.scripts = {one["package_id"]: one for one in messages if one["reason"] == "build-script-executed"}
        self.libraries = {one["package_id"]: one for one in messages if is_checked_library(one)}
        metadata = json.loads(self.cargo("metadata --format-version 1 --all-features --locked --filter-platform host-tuple"))
        self.dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
        members = self.libraries.keys() & metadata["workspace_members"]
        self.packages = [package for package in metadata["packages"] if package["id"] in members]
        self.cache = Path(metadata["target_directory"], "compat")

    def cargo(self, arguments: str) -> str:
        return subprocess.check_output(["cargo", *arguments.split()], cwd=self.root, text=True)

    def crates(self) -> list[Json]:
        """Returns the JSON of each library, with the names of its Cargo features under `features`."""
        self.cache.mkdir(exist_ok=True)
        with ThreadPoolExecutor(min(os.cpu_count() or 1, PROCESSES_MAX)) as pool:
            return list(pool.map(self.cached, self.packages))

    def cached(self, package: Json) -> Json:
        # A crate's metadata contains the hashes of its sources and of its dependencies.
        metadata = Path(self.libraries[package["id"]]["filenames"][0])
        digest = hashlib.sha256(metadata.read_bytes() + Path(__file__).read_bytes()).hexdigest()
        file = self.cache / f"{package['name']}.{digest}.json"
        if not file.exists():
            for outdated in self.cache.glob(f"{package['name']}.*"):
                outdated.unlink()
            partial = file.with_suffix(".partial")
            partial.write_text(json.dumps(self.document(package)))
            partial.rename(file)
        return json.loads(file.read_text()) | {"features": list(package["features"])}

    def document(self, package: Json) -> Json:
        library, script = self.libraries[package["id"]], self.scripts.get(package["id"], {})
        target = library["target"]
        command = ["rustdoc", target["src_path"], "--crate-name", target["name"], "--edition", target["edition"]]
        command += "--crate-type lib --cap-lints allow -Z unstable-options --document-hidden-items --output-format json -o -".split()
        command += ["-L", f"dependency={Path(library['filenames'][0]).parent}"]
        command += [f'--cfg=feature="{feature}"' for feature in library["features"]]
        command += [f"--cfg={cfg}" for cfg in script.get("cfgs", [])]
        for dependency in self.dependencies[package["id"]]:
            if any(kind["kind"] is None for kind in dependency["dep_kinds"]):
                command += ["--extern", f"{dependency['name']}={self.libraries[dependency['pkg']]['filenames'][0]}"]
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


def is_checked_library(message: Json) -> bool:
    """Excludes tests, binaries, and the second copy of a library that is compiled for a macro or a build script."""
    if message["reason"] != "compiler-artifact" or message["profile"]["test"]:
        return False
    kinds = set(message["target"]["kind"])
    return "proc-macro" in kinds or bool(kinds & {"lib", "rlib"}) and all(name.endswith(".rmeta") for name in message["filenames"])
