"""Compares the public interfaces with those of the last release. See docs/contributing/compatibility.md."""
import argparse
import gzip
import json
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

import changelog
import command_line
import events
import json_schema
import listing
import openapi
import postgres
import reference
from json_schema import Json

ROOT = Path(__file__).resolve().parents[2]
RELEASED = ROOT / "tests/compat/released"


class Interface(NamedTuple):
    name: str
    # Describes the current interface. It gets the released description, to probe for names that are now hidden.
    describe: Callable[[Json], Json]
    breaks: Callable[[Json, Json], Iterable[str]] = listing.breaks


def read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def interfaces(binary: Path) -> list[Interface]:
    run = command_line.runner(binary)
    documented = list(reference.settings(read("docs/reference/configuration.md")))
    return [
        Interface("http-api", lambda _: json.loads(read("docs/reference/openapi.json")), openapi.breaks),
        Interface("events", lambda _: events.describe(ROOT / "src/cdc/schemas"), events.breaks),
        Interface("postgres", lambda _: postgres.tables(read("src/cdc/src/sinks/postgres/tables.sql"))),
        Interface("error-codes", lambda _: reference.error_codes(read("docs/reference/errors.md"))),
        Interface("metrics", lambda _: reference.metrics(read("docs/reference/metrics.md"))),
        Interface("chart-values", lambda _: json.loads(read("chart/peat-gateway/values.schema.json")), json_schema.breaks),
        Interface("apply-files", lambda _: json.loads(read("docs/reference/config.schema.json")), json_schema.breaks),
        Interface("cli", lambda released: command_line.commands(run, released)),
        Interface("settings", lambda released: command_line.settings(run, [*released, *documented])),
    ]


def check(interfaces: list[Interface], directory: Path, listed: set[str], record: bool) -> int:
    """Prints the breaks that aren't `listed` in the changelog, and returns the exit status."""
    status = 0
    for name, describe, breaks in interfaces:
        file = directory / f"{name}.json.gz"
        released = json.loads(gzip.decompress(file.read_bytes()))
        current = describe(released)
        found = dict.fromkeys(f"{name}: {message}" for message in breaks(released, current))
        unlisted = [message for message in found if message not in listed]
        verdict = "INCOMPATIBLE" if unlisted else "breaks are listed in the changelog" if found else "compatible"
        print(f"{name}: {verdict}", *unlisted, sep="\n  ", flush=True)
        if record:
            write(file, current)
        elif unlisted:
            status = 1
    if status:
        print("These changes break users of the last release. Avoid them, or list them as docs/contributing/compatibility.md describes.")
    return status


def write(file: Path, description: Json) -> None:
    # Compressed, so that a rename across the repository can't rewrite what was released.
    file.write_bytes(gzip.compress(json.dumps(description, indent=1, sort_keys=True).encode(), mtime=0))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog=".ci/compat", description=__doc__)
    parser.add_argument("binary", type=Path, help="peat-gateway with the feature `full`, next to its dev and bench programs")
    parser.add_argument("--record", action="store_true", help="record the current interfaces as released")
    given = parser.parse_args()
    listed = changelog.listed_breaks(read("docs/changelog.md"))
    sys.exit(check(interfaces(given.binary.resolve()), RELEASED, listed, given.record))
