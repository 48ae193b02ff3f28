"""Validates messages against a gateway's event schemas, and parses CloudEvents with the official SDK.

    validate_events.py GATEWAY_URL MESSAGES_FILE

The file contains an array of {"schema", "headers", "body"}. The output has one {"errors", "types"} per message.
"""

import json
import sys
import urllib.request

from cloudevents.core.bindings import http
from cloudevents.core.formats.json import JSONFormat
from jsonschema import Draft202012Validator
from referencing import Registry, Resource

gateway, messages_file = sys.argv[1:]
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def fetch(url):
    with opener.open(url) as response:
        return json.load(response)


schemas = {gateway + link["path"]: fetch(gateway + link["path"]) for link in fetch(gateway + "/schemas")}
for schema in schemas.values():
    Draft202012Validator.check_schema(schema)
registry = Registry().with_resources((url, Resource.from_contents(schema)) for url, schema in schemas.items())


def errors(name, event):
    validator = Draft202012Validator(
        {"$ref": f"{gateway}/schemas/{name}"}, registry=registry, format_checker=Draft202012Validator.FORMAT_CHECKER
    )
    return [f"{error.json_path}: {error.message}" for error in validator.iter_errors(event)]


def cloudevents(headers, body):
    """Returns a message's CloudEvents in structured form, both as sent and as the SDK understood them."""
    if "ce-id" in headers:
        # The SDK has no NATS binding, whose headers are a superset of the HTTP binding's.
        sent, parsed = [], [http.from_binary_event(http.HTTPMessage(headers, body.encode()))]
    elif headers["content-type"].startswith("application/cloudevents-batch+json"):
        # The SDK has no batch mode, which is an array of structured events.
        sent = json.loads(body)
        parsed = [JSONFormat().read(None, json.dumps(event)) for event in sent]
    elif headers["content-type"].startswith("application/cloudevents+json"):
        sent, parsed = [json.loads(body)], [http.from_http_event(http.HTTPMessage(headers, body.encode()))]
    else:
        raise ValueError("not a CloudEvent")
    return sent, [json.loads(JSONFormat().write(event)) for event in parsed]


def contradictions(event):
    """Lists the attributes that disagree with the event's data."""
    data = event["data"]
    fields = ("hash", "chain", "number") if "chain" in data else ("event_id", "document_id", "sequence")
    attributes = {"id": event["id"], "subject": event["subject"], "sequence": int(event["sequence"])}
    return [f"{name} isn't data.{field}" for (name, value), field in zip(attributes.items(), fields) if value != data[field]]


def check(schema, headers, body):
    if schema != "cloudevent.json":
        return {"errors": errors(schema, json.loads(body)), "types": []}
    try:
        sent, parsed = cloudevents(headers, body)
    except Exception as error:
        return {"errors": [f"failed to parse: {error!r}"], "types": []}
    found = [error for event in sent + parsed for error in errors(schema, event) or contradictions(event)]
    return {"errors": found, "types": [event["type"] for event in parsed]}


with open(messages_file, encoding="utf-8") as messages:
    json.dump([check(**message) for message in json.load(messages)], sys.stdout)
