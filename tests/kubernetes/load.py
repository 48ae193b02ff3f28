"""load.py HOST CA-FILE TOKEN-FILE: writes and reads through the Service until stdin closes. Never retries.

Each client increments a counter in its own organization, so a read below the last acknowledged value reveals a lost write.
"""

import http.client
import json
import ssl
import sys
import threading
import time
import uuid
from pathlib import Path

PAUSE_S = 0.05
HOST, AUTHORITY, TOKEN_FILE = sys.argv[1:]
HEADERS = {"authorization": f"Bearer {Path(TOKEN_FILE).read_text().strip()}", "content-type": "application/json"}
ENDING = threading.Event()


class Client(threading.Thread):
    def __init__(self, keeps_connection):
        super().__init__()
        tls = ssl.create_default_context(cafile=AUTHORITY)
        self.connection = http.client.HTTPSConnection(HOST, 8080, timeout=10, context=tls)
        self.keeps_connection = keeps_connection
        self.answered, self.acknowledged, self.failed, self.lost = 0, 0, [], []
        org = f"load-{uuid.uuid4()}"
        self.path = f"/orgs/{org}"
        assert self.ask("POST", "/orgs", {"org_id": org, "display_name": "0"}), self.failed

    def ask(self, method, path, body=None):
        try:
            self.connection.request(method, path, body and json.dumps(body), HEADERS)
            answer = self.connection.getresponse()
            content = json.load(answer)
            if answer.status >= 300:
                raise http.client.HTTPException(content)
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.failed.append(f"{time.strftime('%T')} {method} {error!r}")
            self.connection.close()
            return None
        if not self.keeps_connection:
            self.connection.close()
        self.answered += 1
        return content

    def read(self):
        org = self.ask("GET", self.path)
        if org and int(org["display_name"]) < self.acknowledged:
            self.lost.append(f"{self.acknowledged} was acknowledged, {org['display_name']} was read")
        return org

    def run(self):
        while not ENDING.wait(PAUSE_S):
            # A write would mask the loss of the previous write, so read before each write.
            if self.read() and self.ask("PATCH", self.path, {"display_name": str(self.acknowledged + 1)}):
                self.acknowledged += 1


clients = [Client(keeps_connection) for keeps_connection in (True, True, False)]
for client in clients:
    client.start()
print("running", flush=True)
sys.stdin.read()
ENDING.set()
for client in clients:
    client.join()
    assert client.acknowledged and client.read(), client.failed
print(json.dumps({
    "answered": sum(client.answered for client in clients),
    "failed": [failure for client in clients for failure in client.failed],
    "lost": [loss for client in clients for loss in client.lost],
}))
