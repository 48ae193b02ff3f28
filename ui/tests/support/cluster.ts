import { type ChildProcess, exec, execFileSync, spawn } from 'node:child_process';
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { type RequestListener, type Server, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@playwright/test';
import { Balancer } from './balancer';

export const BINARY = process.env.UI_TEST_BINARY ?? 'peat-gateway';
export const PREVIOUS = process.env.UI_TEST_PREVIOUS;

const FIXTURES = '../tests/fixtures/compat';
const RELEASED_VERSIONS = readdirSync(FIXTURES).flatMap((name) => name.match(/\d+/)?.map(Number) ?? []);
const VERSION = Number(
  /const VERSION: u16 = (\d+)/.exec(readFileSync('../cluster/state/src/lib.rs', 'utf8'))![1],
);
/** False until a format changes after a release. Until then, the previous build blocks no upgrade. */
export const PREVIOUS_HAS_OLDER_VERSION = !RELEASED_VERSIONS.includes(VERSION);

export function eventually(check: () => Promise<unknown>) {
  return expect(check).toPass({ timeout: 120_000, intervals: [100, 200] });
}

// Each worker allocates ports from its own range.
let nextPort = 12_000 + 4000 * Number(process.env.TEST_PARALLEL_INDEX ?? 0) + randomInt(3000);

/** Returns a free port below the ephemeral range, so that it stays free while its node is down. */
export async function freePort(): Promise<number> {
  const port = nextPort++;
  const probe = createServer().listen(port, '127.0.0.1');
  try {
    await once(probe, 'listening');
  } catch {
    return freePort();
  }
  await once(probe.close(), 'close');
  return port;
}

interface Node {
  name: string;
  port: number;
  peer: string;
  process?: ChildProcess;
}

/** Real gateway processes behind a balancer. Their logs are kept in test-results. */
export class Cluster {
  readonly directory = mkdtempSync(`${tmpdir()}/peat-ui-`);
  readonly token = randomBytes(32).toString('hex');
  readonly nodes: Node[] = [];
  readonly balancer = new Balancer([]);
  settings: Record<string, string | undefined> = {};
  url = '';
  readonly secrets = {
    PEAT_KEK: randomBytes(32).toString('hex'),
    PEAT_CLUSTER_TOKEN: randomUUID(),
    PEAT_ADMIN_TOKEN: this.token,
  };
  #processes: ChildProcess[] = [];
  #servers: Server[] = [];

  async found(size: number) {
    await this.plan(size);
    await this.startMissing();
  }

  /** Starts three nodes of the previous build at an older cluster version, and upgrades all but node-3. */
  async foundHalfUpgraded() {
    await this.plan(3);
    const older = Math.max(...RELEASED_VERSIONS.filter((version) => version < VERSION));
    const data = `${this.directory}/node-1`;
    mkdirSync(data, { mode: 0o700 });
    execFileSync('tar', ['-xzf', `${FIXTURES}/v${older}/data.tar.gz`, '-C', data, '--strip-components=1']);
    // These must match tests/fixtures/compat/make.
    this.secrets.PEAT_KEK = '5a'.repeat(32);
    Object.assign(this.settings, {
      PEAT_CLUSTER_TOKEN: 'token-of-the-compat-fixture',
      PEAT_INITIAL_PEERS: undefined,
      PEAT_JOIN: this.nodes[0]!.peer,
      PEAT_PROMOTE_AFTER_MS: '1000',
    });
    await this.startMissing(PREVIOUS);
    await eventually(async () =>
      expect((await this.api('GET', '/cluster')).nodes).toMatchObject(Array(3).fill({ voter: true })),
    );
    await this.kill(({ name }) => name !== 'node-3');
    await this.startMissing();
    // The previous build would serve its own UI.
    this.balancer.ports.pop();
  }

  /** Allocates the nodes' addresses and starts the balancer, without starting any node. */
  async plan(size: number) {
    for (let number = 1; number <= size; number++)
      this.nodes.push({
        name: `node-${number}`,
        port: await freePort(),
        peer: `127.0.0.1:${await freePort()}`,
      });
    this.url = await this.serve((request, response) => this.balancer.forward(request, response));
  }

  async serve(listener: RequestListener): Promise<string> {
    const server = createServer(listener).listen(0, '127.0.0.1');
    // Closing an idle connection would race with a client that sends on it.
    server.keepAliveTimeout = 0;
    this.#servers.push(server);
    await once(server, 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Starts a process that exits with the tests, even if they are killed. */
  run(name: string, command: string[], env = {}) {
    mkdirSync('test-results', { recursive: true });
    const file = `test-results/${basename(this.directory)}-${name}.log`;
    const log = openSync(file, 'a');
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
      env: { PATH: process.env.PATH, ...env },
      stdio: ['pipe', 'pipe', log],
    });
    closeSync(log);
    child.stdout?.resume();
    child.on('exit', (code, signal) => {
      if (child.killed || code === 0) return;
      const tail = readFileSync(file, 'utf8').split('\n').slice(-20).join('\n');
      console.log(`${name} exited unexpectedly with ${code ?? signal}:\n${tail}`);
    });
    this.#processes.push(child);
    return child;
  }

  /** Runs shell lines as an operator would, with `peat-gateway` pointing at this cluster. */
  shell(lines: string, token = this.token) {
    return promisify(exec)(`set -e; peat-gateway() { command "$BINARY" "$@"; }\n${lines}`, {
      shell: 'bash',
      cwd: this.directory,
      env: {
        PATH: process.env.PATH,
        HOME: this.directory,
        BINARY,
        PEAT_URL: this.url,
        PEAT_ADMIN_TOKEN: token || undefined,
      },
    });
  }

  /** Starts a command that keeps running, as typed on a device: without any of the operator's settings. */
  startOnDevice(name: string, command: string) {
    const script = `cd "$HOME"; peat-gateway() { exec "$BINARY" "$@"; }\n${command}`;
    return this.run(name, ['bash', '-c', script], { HOME: this.directory, BINARY });
  }

  async startMissing(binary = BINARY, probe = 'readyz') {
    for (const node of this.nodes)
      node.process ??= this.run(node.name, [binary, 'serve'], {
        ...this.secrets,
        PEAT_NODE_NAME: node.name,
        PEAT_GATEWAY_BIND: `127.0.0.1:${node.port}`,
        PEAT_GATEWAY_DATA_DIR: `${this.directory}/${node.name}`,
        PEAT_BACKUP_DIR: `${this.directory}/backups-${node.name}`,
        PEAT_PEER_BIND: node.peer,
        PEAT_INITIAL_PEERS: this.nodes.map(({ peer }) => peer).join(),
        PEAT_MESH_BIND: '127.0.0.1:0',
        // The browser shares the CPU with the nodes, and must not cause elections or alarms.
        PEAT_HEARTBEAT_MS: '250',
        PEAT_ELECTION_TIMEOUT_MS_MIN: '800',
        PEAT_ELECTION_TIMEOUT_MS_MAX: '1300',
        PEAT_DISK_STALL_MS: '20000',
        PEAT_UI_DIR: binary === BINARY ? resolve('dist/site') : undefined,
        ...this.settings,
      });
    for (const { port } of this.nodes)
      await eventually(async () =>
        expect((await fetch(`http://127.0.0.1:${port}/${probe}`)).status).toBe(200),
      );
    this.balancer.ports = this.nodes.map(({ port }) => port);
  }

  /** Kills nodes with SIGKILL. The balancer keeps sending requests to them. */
  async kill(which: (node: Node) => boolean) {
    for (const node of this.nodes.filter(which)) {
      await end(node.process);
      node.process = undefined;
    }
  }

  /** Moves the page's stream to the leader, kills the leader, and returns its name. */
  async killLeaderBehindStream(): Promise<string> {
    const leader = await this.leader();
    const { port } = this.nodes.find(({ name }) => name === leader)!;
    this.balancer.nextStreamPort = port;
    this.balancer.cutStreams();
    await eventually(async () => expect(this.balancer.nextStreamPort).toBeUndefined());
    await this.kill(({ name }) => name === leader);
    return leader;
  }

  async leader(): Promise<string> {
    let name = '';
    await eventually(
      async () =>
        ({ name } = (await this.api('GET', '/cluster')).nodes.find(
          ({ role }: { role: string }) => role === 'leader',
        )),
    );
    return name;
  }

  /** Sends an API request as the administrator, retrying across failovers. */
  async api(method: string, path: string, body?: object, bearer = this.token) {
    const headers = {
      ...(bearer && { authorization: `Bearer ${bearer}` }),
      'content-type': 'application/json',
      'idempotency-key': randomUUID(),
    };
    let [status, text] = [0, ''];
    await eventually(async () => {
      const response = await fetch(this.url + path, { method, headers, body: JSON.stringify(body) });
      [status, text] = [response.status, await response.text()];
      expect(status, text).toBeLessThan(502);
    });
    expect(status, `${method} ${path}: ${text}`).toBeLessThan(300);
    return text && JSON.parse(text);
  }

  async stop() {
    await Promise.all(this.#processes.map((child) => end(child)));
    for (const server of this.#servers) server.close().closeAllConnections();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

export async function end(child?: ChildProcess, signal: NodeJS.Signals = 'SIGKILL') {
  if (child?.kill(signal)) await once(child, 'exit');
}
