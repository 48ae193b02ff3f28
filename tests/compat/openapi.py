"""Compares two OpenAPI documents from the point of view of a released client."""
import json
import re
from collections.abc import Iterator

import listing
from json_schema import Comparison, Schema, alternatives, closed_objects


def breaks(released: Schema, current: Schema) -> Iterator[str]:
    old, new = operations(released), operations(current)
    yield from listing.breaks(*({name: list(facts(one)) for name, one in side.items()} for side in (old, new)))
    yield from listing.breaks(names(released), names(current))
    for parts, is_response in ((inputs, False), (outputs, True)):
        comparison = Comparison(released, current, is_response)
        for name in sorted(old.keys() & new.keys()):
            before, after = parts(old[name]), parts(new[name])
            for part in sorted(before.keys() & after.keys()):
                yield from (f"{name}: {part} {problem}" for problem in comparison.breaks(before[part], after[part]))
    known = [values for _, values in closed_enums(released)]
    for location, values in closed_enums(current):
        if not any(values <= one for one in known):
            yield f"{location}: is not a released enum, so its schema must allow unknown values"
    for location in sorted({*closed_responses(current)} - {*closed_responses(released)}):
        yield f"{location}: must allow unknown fields, because it is part of a response"


def names(document: Schema) -> listing.Listing:
    """Lists the names that generated clients turn into types and modules."""
    schemas = {f"schema {name}": [f"+ schema {other}" for other in references(schema)]
               for name, schema in document["components"]["schemas"].items()}
    return schemas | {f"tag {tag['name']}": [] for tag in document["tags"]}


def references(schema: Schema) -> list[str]:
    return re.findall(r'"#/components/schemas/([^"]+)"', json.dumps(schema))


def operations(document: Schema) -> dict[str, Schema]:
    return {f"{method.upper()} {path}": one for path, methods in document["paths"].items() for method, one in methods.items()}


def facts(operation: Schema) -> Iterator[str]:
    yield f"+ operation ID {operation['operationId']}"
    yield from (f"= tag {tag}" for tag in operation.get("tags", []))
    yield from (f"+ schema {name}" for name in references(operation))
    yield from (f"+ {part}" for part in inputs(operation) | outputs(operation))
    yield from (f"{'=' if status.startswith('2') else '+'} status {status}" for status in operation["responses"])
    yield from (f"- required {one['in']} {one['name']}" for one in operation.get("parameters", []) if one.get("required"))
    yield from (f"+ authentication by {' and '.join(schemes) or 'nothing'}" for schemes in operation.get("security") or [{}])
    if operation.get("requestBody", {}).get("required"):
        yield "- required body"


def inputs(operation: Schema) -> dict[str, Schema]:
    parameters = {f"{one['in']} {one['name']}": one["schema"] for one in operation.get("parameters", [])}
    bodies = operation.get("requestBody", {}).get("content", {})
    return parameters | {f"request {media_type}": body.get("schema", {}) for media_type, body in bodies.items()}


def outputs(operation: Schema) -> dict[str, Schema]:
    return {f"response {status} {name}": part.get("schema", {}) for status, response in operation["responses"].items()
            for name, part in (response.get("content", {}) | response.get("headers", {})).items()}


def closed_responses(document: Schema) -> Iterator[str]:
    """Finds the objects in responses that forbid unknown fields."""
    pending = [(f"{name}: {part} ", schema) for name, one in operations(document).items() for part, schema in outputs(one).items()]
    unseen = dict(document["components"]["schemas"])
    while pending:
        location, schema = pending.pop()
        yield from closed_objects(location, schema)
        pending += [(f"schema {name}", unseen.pop(name)) for name in references(schema) if name in unseen]


def closed_enums(document: Schema) -> Iterator[tuple[str, set[str]]]:
    """Finds the enums in responses that have no alternative for unknown values."""
    pending = [(f"{name}: {part} ", schema) for name, one in operations(document).items() for part, schema in outputs(one).items()]
    seen = set()
    while pending:
        location, schema = pending.pop()
        if id(schema) in seen:
            continue
        seen.add(id(schema))
        options = [one for one in alternatives(document, schema) if one.get("type") != "null"]
        if any(not any(map(one.get, ("const", "properties", "items", "additionalProperties"))) for one in options):
            continue
        if values := {str(one["const"]) for one in options if "const" in one}:
            yield location, values
        for one in options:
            pending += [(f"{location}.{name}", member) for name, member in one.get("properties", {}).items()]
            pending += [(f"{location}[]", one[keyword]) for keyword in ("items", "additionalProperties") if keyword in one]
