"""Compares two versions of a JSON Schema.

Whatever the writer can send, the reader must accept. For an input, the writer is a released client and the reader is the
current gateway. For a response, it is the other way around.
"""
import json
import re
from collections.abc import Iterator
from functools import reduce
from typing import Any

Json = Any
Schema = dict[str, Any]

LOWER_BOUNDS = ("minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties")
UPPER_BOUNDS = ("maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties")
# The reader may drop these constraints, but not add or change them.
OTHER_CONSTRAINTS = ("format", "pattern", "multipleOf", "uniqueItems", "prefixItems", "propertyNames", "patternProperties",
                     "dependencies", "dependentRequired", "not", "if", "then", "else")
# Pairs of types or formats, of which the second includes the first.
WIDENINGS = [("integer", "number"), ("int32", "int64"), ("float", "double")]


def alternatives(document: Schema, schema: Schema | bool) -> list[Schema]:
    """Splits a schema into alternatives that have no combinators, at most one type, and at most one value (`const`)."""
    if isinstance(schema, bool):
        return [{}] * schema
    rest = dict(schema)
    factors = [alternatives(document, part) for part in rest.pop("allOf", [])]
    if reference := rest.pop("$ref", None):
        factors.append(alternatives(document, reduce(dict.__getitem__, reference.split("/")[1:], document)))
    for keyword in ("oneOf", "anyOf"):
        if keyword in rest:
            factors.append([one for part in rest.pop(keyword) for one in alternatives(document, part)])
    if isinstance(rest.get("type"), list):
        factors.append([{"type": name} for name in rest.pop("type")])
    if "enum" in rest:
        factors.append([{"const": value} for value in rest.pop("enum")])
    return reduce(lambda found, factor: [merged(left, right) for left in found for right in factor], factors, [rest])


def merged(left: Schema, right: Schema) -> Schema:
    return left | right | {"properties": left.get("properties", {}) | right.get("properties", {}),
                           "required": left.get("required", []) + right.get("required", [])}


def includes(reader: Schema, writer: Schema, keyword: str) -> bool:
    return keyword not in reader or writer.get(keyword) == reader[keyword] or (writer.get(keyword), reader[keyword]) in WIDENINGS


def only_allows_more_fields(reader: Schema, writer: Schema) -> bool:
    """Returns whether the reader's `patternProperties` match no field that the writer can send."""
    is_closed = writer.get("additionalProperties") is False and "patternProperties" not in writer
    return is_closed and not any(re.search(pattern, name) for pattern in reader["patternProperties"] for name in writer.get("properties", {}))


def closed_objects(location: str, value: Any) -> Iterator[str]:
    """Finds the objects in a schema that forbid unknown fields, without following references."""
    members = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else []
    for key, member in members:
        if key in ("additionalProperties", "unevaluatedProperties") and member is False:
            yield location
        yield from closed_objects(f"{location}/{key}", member)


class Comparison:
    """Compares schemas of two documents by structure, so the names of their definitions can change."""

    def __init__(self, released: Schema, current: Schema, is_response: bool) -> None:
        self.is_response = is_response
        self.documents = (current, released) if is_response else (released, current)
        self.results: dict[str, list[str]] = {}

    def breaks(self, old: Schema, new: Schema) -> list[str]:
        """Returns messages of the form `.path.to.field: problem`."""
        return self.compare(new, old) if self.is_response else self.compare(old, new)

    def compare(self, writer: Schema | bool, reader: Schema | bool) -> list[str]:
        key = json.dumps([writer, reader])
        if key not in self.results:
            # A schema that contains itself finds this entry.
            self.results[key] = []
            accepted = alternatives(self.documents[1], reader)
            self.results[key] = [problem for one in alternatives(self.documents[0], writer) for problem in self.closest(one, accepted)]
        return self.results[key]

    def closest(self, writer: Schema, readers: list[Schema]) -> list[str]:
        candidates = [one for one in readers if includes(one, writer, "type") and includes(one, writer, "const")]
        if candidates:
            # If no alternative fits, the one with the most fields in common explains why.
            candidates.sort(key=lambda one: -len(one.get("properties", {}).keys() & writer.get("properties", {})))
            return min(([*self.constraints(writer, one), *self.members(writer, one)] for one in candidates), key=bool)
        value = json.dumps(writer["const"]) if "const" in writer else f"any {writer.get('type', 'value')}"
        return [f": {'can now be' if self.is_response else 'no longer accepts'} {value}"]

    def constraints(self, writer: Schema, reader: Schema) -> Iterator[str]:
        for keyword in (*LOWER_BOUNDS, *UPPER_BOUNDS, *OTHER_CONSTRAINTS):
            if includes(reader, writer, keyword) or (keyword == "patternProperties" and only_allows_more_fields(reader, writer)):
                continue
            if keyword in writer and keyword not in OTHER_CONSTRAINTS and (writer[keyword] > reader[keyword]) == (keyword in LOWER_BOUNDS):
                continue
            yield f": changed `{keyword}`"

    def members(self, writer: Schema, reader: Schema) -> Iterator[str]:
        sent, known = writer.get("properties", {}), reader.get("properties", {})
        others = reader.get("additionalProperties", True)
        old, new = (known, sent) if self.is_response else (sent, known)
        yield from (f".{name}: removed" for name in old if name not in new)
        for name in reader.get("required", []):
            if name not in writer.get("required", []) and (name in new or name not in old):
                yield f".{name}: is now {'optional' if self.is_response else 'required'}"
        # Settings that were released as closed, and have been opened, can gain a field that is absent until it is set.
        is_opened = others is False and "additionalProperties" not in writer
        for name, schema in sent.items():
            if name in known:
                yield from (f".{name}{problem}" for problem in self.compare(schema, known[name]))
            elif is_opened and name not in writer.get("required", []):
                continue
            elif self.is_response and self.compare(schema, others):
                yield f".{name}: is new, but released clients reject unknown fields in this object"
        # A response has only the fields that its schema declares.
        undeclared = writer.get("additionalProperties", not self.is_response)
        if others is not True:
            yield from (f".*{problem}" for problem in self.compare(undeclared, others))
        if "items" in reader:
            yield from (f"[]{problem}" for problem in self.compare(writer.get("items", True), reader["items"]))


def breaks(released: Schema, current: Schema) -> list[str]:
    """Compares the schemas of a file that users write."""
    return Comparison(released, current, is_response=False).breaks(released, current)
