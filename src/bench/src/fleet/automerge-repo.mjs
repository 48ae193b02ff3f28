// The baseline of the fleet benchmark, configured like @automerge/automerge-repo-sync-server. That package itself
// depends on automerge-repo 1.x. Usage: node server.mjs PORT DIRECTORY
import { Repo } from "@automerge/automerge-repo";
import { WebSocketServerAdapter } from "@automerge/automerge-repo-network-websocket";
import { NodeFSStorageAdapter } from "@automerge/automerge-repo-storage-nodefs";
import { WebSocketServer } from "ws";

const [port, directory] = process.argv.slice(2);
globalThis.repo = new Repo({
  network: [new WebSocketServerAdapter(new WebSocketServer({ host: "127.0.0.1", port: Number(port) }))],
  storage: new NodeFSStorageAdapter(directory),
  peerId: "storage-server",
  // A sync server sends a document only to the peers that request it.
  sharePolicy: async () => false,
});
