"""Injects changes into the gateway's real interfaces."""
import contextlib
import io
import json
import os
import tempfile
import unittest
from collections.abc import Iterable
from functools import reduce
from pathlib import Path

import changelog
import command_line
import events
import gate
import json_schema
import listing
import openapi
import postgres
import reference
from json_schema import Json

REMOVE = object()
STRING = {"type": "string"}
CLOSED = {"type": "object", "additionalProperties": False}


def changed(document: Json, path: str, value: Json) -> Json:
    """Returns a copy with a value set, removed, or, if the path ends in `+`, appended. Spaces separate the keys."""
    document = json.loads(json.dumps(document))
    *parents, last = path.split()
    parent = reduce(dict.__getitem__, parents, document)
    if last == "+":
        parent.append(value)
    elif value is REMOVE:
        del parent[last]
    else:
        parent[last] = value
    return document


class Interfaces(unittest.TestCase):
    def expect(self, breaks: Iterable[str], expected: str | None) -> None:
        """Asserts that a message contains the expected text or, for `None`, that there are no breaks."""
        if expected:
            self.assertIn(expected, "\n".join(breaks))
        else:
            self.assertEqual(list(breaks), [])

    def test_http_api(self) -> None:
        released = json.loads(gate.read("docs/reference/openapi.json"))
        released["paths"] = {path: released["paths"][path] for path in ("/orgs", "/orgs/{org_id}/sinks", "/health")}
        view, body = "components schemas OrganizationView", "components schemas NewOrganization"
        parameter, enum = {"in": "query", "name": "x", "schema": STRING}, STRING | {"enum": ["x"]}
        for path, value, expected in [
            ("paths /orgs post", REMOVE, "POST /orgs: removed"),
            ("paths /orgs post operationId", "x", "lost `operation ID create_organization`"),
            ("paths /orgs post responses 202", {}, "gained `status 202`"),
            ("paths /orgs get parameters", [], "lost `query limit`"),
            ("paths /orgs get parameters +", parameter | {"required": True}, "gained `required query x`"),
            ("paths /health get security", [{"bearer": []}], "lost `authentication by nothing`"),
            (f"{view} properties org_id", REMOVE, "[].org_id: removed"),
            (f"{view} properties org_id type", ["string", "null"], ".org_id: can now be any null"),
            (f"{view} required", [], ".org_id: is now optional"),
            (f"{view} properties x", enum, "must allow unknown values"),
            (f"{body} required +", "quotas", ".quotas: is now required"),
            (f"{body} properties quotas", REMOVE, ".quotas: removed"),
            (f"{body} properties org_id maxLength", 3, ".org_id: changed `maxLength`"),
            ("components schemas HealthStatus enum +", "x", '.status: can now be "x"'),
            ("components schemas SinkType oneOf +", {"type": "object", "properties": {"X": STRING}, "required": ["X"]}, ".sink_type."),
            ("components schemas Start enum", ["latest"], 'no longer accepts "earliest"'),
            ("components schemas FileSink properties x", STRING, "released clients reject unknown fields"),
            ("paths /orgs post tags", ["x"], "lost `tag organizations`"),
            ("tags", [], "tag sinks: removed"),
            (f"{view} properties x", CLOSED, "OrganizationView/properties/x: must allow unknown fields"),
            (f"{view} properties x", {"$ref": "#/components/schemas/NewOrganization"}, "NewOrganization: must allow unknown fields"),
            ("components schemas SinkOptions additionalProperties", False, "SinkOptions: must allow unknown fields"),
            ("components schemas SinkOptions properties x", STRING, None),
            (f"{body} properties x", CLOSED, None),
            ("paths /new", released["paths"]["/orgs"], None),
            ("paths /orgs get parameters +", parameter, None),
            (f"{view} properties x", {"anyOf": [enum, STRING]}, None),
            (f"{body} properties x", enum, None),
            (f"{body} required", [], None),
            ("components schemas Start enum +", "x", None),
        ]:
            with self.subTest(path, expected=expected):
                self.expect(openapi.breaks(released, changed(released, path, value)), expected)
        renamed = json.loads(json.dumps(released).replace("OrganizationView", "Renamed"))
        self.expect(openapi.breaks(released, renamed), "schema OrganizationView: removed")
        options = "components schemas SinkOptions"
        closed, grown = changed(released, f"{options} additionalProperties", False), changed(released, f"{options} properties x", STRING)
        self.expect(openapi.breaks(closed, grown), None)
        self.expect(openapi.breaks(closed, changed(grown, f"{options} required", ["x"])), "released clients reject unknown fields")

    def test_events(self) -> None:
        released = events.describe(gate.ROOT / "src/cdc/schemas")
        for path, value, expected in [
            ("state-event.json", REMOVE, "state-event.json: removed"),
            ("state-event.json properties x", STRING, "x: is new, but the released schema forbids"),
            ("state-event.json properties after", REMOVE, "after: removed"),
            ("state-event.json properties sequence type", "string", "sequence/type: changed"),
            ("state-event.json required", [], "event_id: is now optional"),
            ("patches-event.json properties kind enum +", "x", "kind/enum: changed"),
            ("patches-event.json $defs put properties x", STRING, "put/properties/x: is new"),
            ("patches-event.json $defs patch oneOf +", {}, "patch/oneOf: changed"),
            ("cloudevent.json allOf", [{}] * len(released["cloudevent.json"]["allOf"]), "allOf/0/then: changed"),
            ("presence-event.json properties x", CLOSED, "x: must allow unknown fields"),
            ("new.json", CLOSED, "new.json: must allow unknown fields"),
            ("new.json", {"type": "object"}, None),
            ("presence-event.json properties x", STRING, None),
            ("state-event.json properties x", STRING | {events.OPT_IN: "x"}, None),
            ("state-event.json properties after description", "Reworded.", None),
        ]:
            with self.subTest(path, expected=expected):
                self.expect(events.breaks(released, changed(released, path, value)), expected)

    def test_postgres_tables(self) -> None:
        sql = gate.read("src/cdc/src/sinks/postgres/tables.sql")
        for old, new, expected in [
            (".positions", ".offsets", "table positions: removed"),
            ("    actor_id ", "    actor ", "column events.actor_id: removed"),
            ("jsonb", "json", "column documents.content: lost `jsonb`"),
            ("timestamptz NOT NULL", "timestamptz", "lost `timestamptz NOT NULL`"),
            ("(sequence, event_id)", "(event_id)", "lost `PRIMARY KEY (sequence, event_id)`"),
            ("    op ", "    x text NOT NULL,\n    op ", "gained `required column x`"),
            ("    op ", "    x text,\n    op ", None),
        ]:
            with self.subTest(old, new=new):
                self.assertIn(old, sql)
                self.expect(listing.breaks(postgres.tables(sql), postgres.tables(sql.replace(old, new))), expected)

    def test_chart_values(self) -> None:
        released = json.loads(gate.read("chart/peat-gateway/values.schema.json"))
        for path, value, expected in [
            ("properties image properties tag", REMOVE, ".image.tag: removed"),
            ("properties replicas", STRING, ".replicas: no longer accepts"),
            ("properties guardRollouts enum", [True], ".guardRollouts: no longer accepts"),
            ("properties mesh properties formations minimum", 99, "changed `minimum`"),
            ("properties global additionalProperties", False, ".global.*: no longer accepts"),
            ("required", ["x"], ".x: is now required"),
            ("properties mesh properties formations minimum", -1, None),
            ("properties x", STRING, None),
            ("properties image patternProperties", {"^x-": STRING}, None),
            ("properties image patternProperties", {"^t": STRING}, "changed `patternProperties`"),
            ("properties global patternProperties", {"^x-": STRING}, "changed `patternProperties`"),
        ]:
            with self.subTest(path, expected=expected):
                self.expect(json_schema.breaks(released, changed(released, path, value)), expected)

    def test_metrics_and_error_codes(self) -> None:
        for name, parse, old, new, expected in [
            ("metrics", reference.metrics, "`peat_build_info`", "`peat_build`", "peat_build_info: removed"),
            ("metrics", reference.metrics, "| counter |", "| gauge |", "lost `type counter`"),
            ("metrics", reference.metrics, "`route`, ", "", "lost `label route`"),
            ("metrics", reference.metrics, "`route`, ", "`route`, `x`, ", "gained `label x`"),
            ("metrics", reference.metrics, "| `peat_build_info`", "| `x` | gauge |  | All | New. |\n| `peat_build_info`", None),
            ("errors", reference.error_codes, "`overloaded`", "`busy`", "overloaded: removed"),
            ("errors", reference.error_codes, "| 507 |", "| 503 |", "lost `status 507`"),
            ("errors", reference.error_codes, "`overloaded`", "`overloaded`, `busy`", None),
        ]:
            with self.subTest(old, new=new):
                page = gate.read(f"docs/reference/{name}.md")
                self.assertIn(old, page)
                self.expect(listing.breaks(parse(page), parse(page.replace(old, new))), expected)

    def test_cli(self) -> None:
        # The release is simulated by editing the binary's help.
        for command, now, before, expected in [
            ("org create", "--display-name", "--title", "--title: removed"),
            ("org create", "-o, --output", "-f, --output", "lost `short form -f`"),
            ("org create", "values: table", "values: xml, table", "lost `value xml`"),
            ("org create", "default: table", "default: json", "lost `default json`"),
            ("org create", "[PEAT_URL", "[PEAT_X", "lost `variable PEAT_X`"),
            ("org create", "--url <URL>", "--url", "gained `needs a value`"),
            ("completions", "<SHELL>", "[SHELL]", "#1: gained `required`"),
            ("completions", "<SHELL>", "", "gained `at least 1 required arguments`"),
            ("org create", "      --display-name", "", None),
            ("sink update", "--drop-field", "--add-drop-field", None),
        ]:
            with self.subTest(command, before=before):
                self.assertIn(now, run([*command.split(), "-h"], {}))
                command = f"peat-gateway {command}"
                released = command_line.commands(lambda *given: run(*given).replace(now, before), [], command)
                self.expect(listing.breaks(released, command_line.commands(run, released, command)), expected)
        released = {"peat-gateway config x": []}
        self.expect(listing.breaks(released, command_line.commands(run, released, "peat-gateway config")), "config x: removed")

    def test_a_removed_command_is_one_break(self) -> None:
        released = {"a": [], "a b": [], "a b --x": [], "a b c": [], "a b c --y": [], "a --z": []}
        self.assertEqual(list(listing.breaks(released, {"a": []})), ["a b: removed", "a --z: removed"])

    def test_settings(self) -> None:
        documented = {"gateway.bind", "PEAT_KEK", "PEAT_KEK_FILE"}
        self.assertLess(documented, set(reference.settings(gate.read("docs/reference/configuration.md"))))
        self.assertEqual(command_line.settings(run, documented | {"gateway.gone", "gone.bind", "PEAT_GONE"}).keys(), documented)

    def test_a_break_fails_the_gate_until_it_is_listed_or_recorded(self) -> None:
        interfaces = [gate.Interface("broken", lambda _: {}), gate.Interface("intact", lambda released: released)]
        listed = {"broken: x: removed"}
        with tempfile.TemporaryDirectory() as directory, contextlib.redirect_stdout(io.StringIO()):
            for interface in interfaces:
                gate.write(Path(directory, f"{interface.name}.json.gz"), {"x": []})
            runs = [(set(), False), ({"intact: x: removed"}, False), (listed, False), (set(), False), (set(), True), (set(), False)]
            statuses = [gate.check(interfaces, Path(directory), accepted, record) for accepted, record in runs]
        self.assertEqual(statuses, [1, 1, 0, 1, 0, 0])

    def test_the_changelog_lists_a_break_only_with_its_upgrade_step_and_in_the_next_release(self) -> None:
        marker = "<!-- gate: cli: x: removed -->"
        for text, expected in [
            (f"## 2 (unreleased)\n\n- X is gone.\n  **Upgrade:** use y.\n  {marker}\n", {"cli: x: removed"}),
            (f"## 2 (unreleased)\n\n- X is gone. {marker}\n- Z is gone. **Upgrade:** use y.\n", set()),
            (f"## 2 (unreleased)\n\n- X is gone. **Upgrade:** {marker}\n\n### New\n", set()),
            (f"## 2 (unreleased)\n\n## 1 (abc)\n\n- X is gone. **Upgrade:** use y. {marker}\n", set()),
        ]:
            with self.subTest(text):
                self.assertEqual(changelog.listed_breaks(text), expected)


def run(arguments: list[str], variables: dict[str, str]) -> str:
    return command_line.runner(Path(os.environ["COMPAT_TEST_BINARY"]))(arguments, variables)
