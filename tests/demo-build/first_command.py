"""Runs the README's first command, prints the time until its first event, and asks it for what it doesn't include."""
import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LEFT_OUT = [
    "sink create --org demo --kafka events --brokers 127.0.0.1:1",
    "sink create --org demo --redis redis://127.0.0.1:1 --stream events",
    "idp create login --org demo --issuer-url https://idp.invalid --client-id gateway",
    "bench",
]


def free_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


def main() -> None:
    port = free_port()
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as data:
        command = [ROOT / "task", "dev", "--plain", "--nodes", "1", "--port", str(port), "--data", data]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as demo:
            try:
                assert any(line.startswith("sink: {") for line in demo.stdout), "the demo exited before its first event"
                print(f"the first event arrived after {time.monotonic() - started:.0f} s")
                gateway = Path(os.readlink(f"/proc/{demo.pid}/exe")).with_name("peat-gateway")
                environment = {"PEAT_URL": f"http://127.0.0.1:{port}"}
                for request in LEFT_OUT:
                    result = subprocess.run([gateway, *request.split()], env=environment, capture_output=True, text=True)
                    assert result.returncode != 0 and "./task dev --full" in result.stderr, result
            finally:
                demo.terminate()
                demo.communicate()


main()
