import { type IncomingMessage, type ServerResponse, request as httpRequest } from 'node:http';
import { pipeline } from 'node:stream';

/** How long a node is skipped after a failed request, like the passive health checks of nginx. */
const REST_MS = 1000;

/** A round-robin load balancer that can simulate the faults of real ones. */
export class Balancer {
  /** The next write reaches its node, but the response is dropped. */
  losesNextAnswer = false;
  swallowsStreams = false;
  /** The upstream port of each open `/watch`. */
  streams = new Map<ServerResponse, number>();
  ports: number[];
  /** The next `/watch` goes to this port. */
  nextStreamPort?: number;
  #turn = 0;
  #failedAt = new Map<number, number>();

  constructor(ports: number[]) {
    this.ports = ports;
  }

  forward(request: IncomingMessage, response: ServerResponse) {
    const { url: path, method, headers } = request;
    let port = this.#nextPort();
    if (path === '/watch') {
      if (this.swallowsStreams) return;
      port = this.nextStreamPort ?? port;
      this.nextStreamPort = undefined;
      this.streams.set(response, port);
    }
    const fail = () => (response.headersSent ? response.destroy() : response.writeHead(502).end());
    const upstream = httpRequest({ host: '127.0.0.1', port, path, method, headers }, (answer) => {
      if (this.losesNextAnswer && method === 'POST' && Number(answer.statusCode) < 300) {
        this.losesNextAnswer = false;
        answer.resume();
        fail();
        return;
      }
      response.writeHead(answer.statusCode ?? 502, answer.headers).flushHeaders();
      pipeline(answer, response, () => {});
    });
    request.pipe(upstream).on('error', () => {
      if (!response.destroyed) this.#failedAt.set(port, Date.now());
      fail();
    });
    response.on('close', () => {
      this.streams.delete(response);
      if (!response.writableFinished) upstream.destroy();
    });
  }

  cutStreams() {
    for (const stream of this.streams.keys()) stream.destroy();
    this.streams.clear();
  }

  #nextPort(): number {
    const rested = this.ports.filter((port) => Date.now() - (this.#failedAt.get(port) ?? 0) >= REST_MS);
    const ports = rested.length ? rested : this.ports;
    return ports[this.#turn++ % ports.length];
  }
}
