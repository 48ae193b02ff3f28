"""Generates a Python client from a running gateway's OpenAPI document, and manages the gateway with it."""

import importlib
import os
import pkgutil
import secrets
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import httpx

TIMEOUT_S = 60
# The generator doesn't know the media type of SAML metadata. The hook that would format the code isn't needed.
GENERATOR_CONFIG = """
content_type_overrides:
  application/samlmetadata+xml: text/plain
post_hooks: []
"""


def wait_for(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)
    return result


def generate(document, directory):
    """Generates the package `gateway`, and checks that it has an importable module for every operation."""
    (directory / "openapi.json").write_bytes(document.content)
    (directory / "generator.yaml").write_text(GENERATOR_CONFIG)
    command = "openapi-python-client generate --path openapi.json --config generator.yaml --output-path gateway"
    subprocess.run([*command.split(), "--meta", "none", "--fail-on-warning"], cwd=directory, check=True)
    sys.path.insert(0, str(directory))
    package = importlib.import_module("gateway.api")
    found = [module.name for module in pkgutil.walk_packages(package.__path__, "gateway.api.") if not module.ispkg]
    operations = sum(len(methods) for methods in document.json()["paths"].values())
    assert len(found) == operations, f"{len(found)} modules for {operations} operations"
    return {name.rpartition(".")[2]: importlib.import_module(name) for name in found}


def exercise(api, url, admin_token, start):
    from gateway import AuthenticatedClient, models

    client = AuthenticatedClient(url, admin_token, httpx_args={"trust_env": False})

    def call(operation, *path, **options):
        response = api[operation].sync_detailed(*path, client=client, **options)
        assert response.status_code < 300, f"{operation}: {response.content}"
        return response.parsed

    call("create_organization", body=models.NewOrganization(org_id="acme", display_name="Äcme"))
    assert [org.display_name for org in call("list_organizations")] == ["Äcme"]
    call("create_formation", "acme", body=models.FormationBody(app_id="field"))
    sink = call("create_sink", "acme", body=models.SinkBody.from_dict({"sink_type": {"File": {"name": "events"}}}))
    token = call("create_token", "acme", body=models.TokenBody(app_id="field", label="python"))
    start("mesh-node", "--name", "unit-1", "--join", token.join, "--changes", "20")

    wait_for("a delivery", lambda: call("get_cursor", "acme", sink.sink_id).acknowledged > 0)
    assert call("list_documents", "acme", "field")
    assert [device.node_id for device in call("list_certificates", "acme", "field")] == ["unit-1"]
    cursor = call("get_cursor", "acme", sink.sink_id).to_dict()
    cursor = models.CursorView.from_dict({**cursor, "ahead": [[3, 5]], "missed": [1, 2]})
    assert (cursor.ahead, cursor.missed) == ([[3, 5]], [1, 2])

    decisions = [entry.decision for entry in call("get_audit", "acme") if entry.decision]
    assert [decision.approved.tier for decision in decisions] == [models.TierName.ENDPOINT], decisions

    missing = api["get_organization"].sync_detailed("nobody", client=client)
    assert missing.status_code == 404 and missing.parsed.code, missing.content


def main(binary):
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        url, admin_token = f"http://{address}", secrets.token_hex(16)
        environment = {"PATH": os.environ["PATH"], "PEAT_ADMIN_TOKEN": admin_token, "PEAT_LOG": "error"}

        def start(*arguments):
            process = subprocess.Popen([binary, *arguments], cwd=directory, env=environment, stdout=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)

        def is_ready():
            try:
                return httpx.get(f"{url}/readyz", trust_env=False).is_success
            except httpx.TransportError:
                return False

        start("serve", "--bind", address, "--mesh-bind", "127.0.0.1:0")
        wait_for("the gateway", is_ready)
        document = httpx.get(f"{url}/openapi.json", headers={"Authorization": f"Bearer {admin_token}"}, trust_env=False)
        api = generate(document.raise_for_status(), directory)
        exercise(api, url, admin_token, start)
        print(f"PASSED: a client with {len(api)} operations was generated and used")


if __name__ == "__main__":
    main(sys.argv[1])
