import { type IncomingMessage, type ServerResponse, request as httpRequest } from 'node:http';
import { pipeline } from 'node:stream';

/** A node that failed a request gets no other one for this long, as with the passive checks of nginx. */
const REST_MS = 1000;

/** A load balancer that gives each request to the next node, and can misbehave as real ones do. */
export class Balancer {
  /** The next write reaches its node, but the answer does not come back. */
  losesNextAnswer = false;
  swallowsStreams = false;
  /** The port behind each open `/watch`. */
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
