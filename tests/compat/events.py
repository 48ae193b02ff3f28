"""Compares the JSON Schemas of events from the point of view of a consumer that validates with the released ones.

These schemas have conditions, whose effect json_schema.py can't compare. So any edit is a break unless it is listed here.
"""
import json
from collections.abc import Iterator
from pathlib import Path

from json_schema import Json, Schema, closed_objects

ANNOTATIONS = {"title", "description", "examples", "$comment"}
# On a field, names the sink option without which it is never sent.
OPT_IN = "x-opt-in"


def describe(directory: Path) -> dict[str, Schema]:
    return {file.name: json.loads(file.read_text(encoding="utf-8")) for file in directory.glob("*.json")}


def breaks(released: dict[str, Schema], current: dict[str, Schema]) -> Iterator[str]:
    yield from member_breaks("", released, current)
    for location in sorted({*closed_objects("", current)} - {*closed_objects("", released)}):
        yield f"{location}: must allow unknown fields, because it is part of an event"


def member_breaks(location: str, old: dict[str, Schema], new: dict[str, Schema]) -> Iterator[str]:
    for name in old:
        yield from schema_breaks(f"{location}/{name}", old[name], new[name]) if name in new else [f"{location}/{name}: removed"]


def schema_breaks(location: str, old: Json, new: Json) -> Iterator[str]:
    if not isinstance(old, dict) or not isinstance(new, dict):
        yield from [f"{location}: changed"] * (old != new)
        return
    # A keyword that only the new schema has narrows it, so the released one still accepts every event.
    for keyword in sorted(old.keys() - ANNOTATIONS):
        before, after, inner = old[keyword], new.get(keyword), f"{location}/{keyword}"
        if keyword in ("properties", "$defs"):
            yield from member_breaks(inner, before, after or {})
        elif keyword == "required":
            yield from (f"{location}/properties/{name}: is now optional" for name in before if name not in (after or []))
        elif keyword in ("allOf", "oneOf", "anyOf") and len(before) == len(after or []):
            for index, pair in enumerate(zip(before, after)):
                yield from schema_breaks(f"{inner}/{index}", *pair)
        elif keyword in ("items", "then", "else", "additionalProperties"):
            yield from schema_breaks(inner, before, after)
        elif keyword not in new or before != after:
            yield f"{inner}: changed"
    if old.get("additionalProperties", True) is not True:
        for name, field in new.get("properties", {}).items():
            if name not in old.get("properties", {}) and (OPT_IN not in field or name in new.get("required", [])):
                yield f"{location}/properties/{name}: is new, but the released schema forbids unknown fields"
