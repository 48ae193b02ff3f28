"""Finds every path under which a workspace exports an item, following re-exports across its crates."""
from collections import defaultdict
from typing import NamedTuple

from rustdoc import Json

# Stands for a type that appears in a signature, but isn't exported.
UNNAMEABLE = "private::_"
# Modules with this name hold what crates share with each other, and aren't part of the API.
INTERNAL = "internal"
VALUE_KINDS = {"function", "constant", "static"}


class Key(NamedTuple):
    """Identifies an item in all crates, unlike rustdoc's IDs. The path is that of its definition, and may be private."""
    kind: str
    path: tuple[str, ...]


def key_of(crate: Json, id: int | str) -> Key:
    # Only private items have no path, such as the types that macros define inside a constant.
    summary = crate["paths"].get(str(id)) or {"kind": "struct", "path": [*crate["paths"][str(crate["root"])]["path"], "_"]}
    return Key(summary["kind"], tuple(summary["path"]))


def items(crate: Json, ids: list[int | None]) -> list[Json]:
    """Looks up items, and omits the private ones."""
    return [crate["index"][str(id)] for id in ids if str(id) in crate["index"]]


class Exports:
    def __init__(self, crates: list[Json]) -> None:
        self.definitions = {key_of(crate, id): (crate, item)
                            for crate in crates for id, item in crate["index"].items() if id in crate["paths"]}
        self.paths: dict[Key, list[str]] = defaultdict(list)
        roots = [key_of(crate, crate["root"]) for crate in crates]
        self.crate_names = {root.path[0] for root in roots}
        for root in roots:
            self.export(root, root.path[0], ())
        for key, paths in self.paths.items():
            paths.sort(key=lambda path: (not path.startswith(f"{key.path[0]}::"), not path.endswith(f"::{key.path[-1]}"), len(path), path))

    def export(self, key: Key, path: str, parents: tuple[Key, ...]) -> None:
        self.paths[key].append(path)
        if key.kind == "module" and key in self.definitions and key not in parents:
            for (name, _), member in self.members(*self.definitions[key], ()).items():
                if (name, member.kind) != (INTERNAL, "module"):
                    self.export(member, f"{path}::{name}", (*parents, key))

    def members(self, crate: Json, parent: Json, importers: tuple[Json, ...]) -> dict[tuple[str, bool], Key]:
        """Returns the members of a module or enum, by name and namespace."""
        if parent in importers:
            return {}
        inner = parent["inner"]
        named, globbed = {}, {}
        for item in items(crate, inner["module"]["items"] if "module" in inner else inner["enum"]["variants"]):
            use = item["inner"].get("use")
            if use and use["is_glob"]:
                local = crate["index"].get(str(use["id"]))
                source = (crate, local) if local else self.definitions.get(key_of(crate, use["id"]))
                if not source:
                    raise SystemExit(f"can't list `pub use {use['source']}::*` from outside the workspace: re-export the items by name")
                globbed |= self.members(*source, (*importers, parent))
            else:
                key = key_of(crate, (use or item)["id"])
                named[(use or item)["name"], key.kind in VALUE_KINDS] = key
        return globbed | named

    def name(self, key: Key) -> str:
        """Returns an item's preferred path. It omits private modules, because they can change."""
        crate, name = key.path[0], key.path[-1]
        if crate in self.crate_names:
            return self.paths[key][0] if key in self.paths else UNNAMEABLE
        if crate in ("std", "core", "alloc"):
            return f"std::{key.path[1]}::{name}"
        return f"{crate}::{name}"
