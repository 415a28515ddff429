// An HTTP proxy before the real S3 server. It has one outage, and spoils every second request.
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { SeededRandom } from '@moldau/runtime/simulated';

const FAULTS = ['outage', 'reset', 'half-body'] as const;
type Fault = (typeof FAULTS)[number];

/** Longer than the retries of the S3 client itself. */
const OUTAGE_MS = 5000;

export class UnreliableStore implements AsyncDisposable {
  readonly unusedFaults: Fault[] = [...FAULTS];
  readonly #server = createServer((incoming, response) => {
    this.#handle(incoming, response).catch(() => response.destroy());
  });
  readonly #storePort: number;
  readonly #random: SeededRandom;
  #requests = 0;
  #outageEndMs = 0;

  private constructor(storePort: number, random: SeededRandom) {
    this.#storePort = storePort;
    this.#random = random;
  }

  static async start(storePort: number, random: SeededRandom): Promise<UnreliableStore> {
    const store = new UnreliableStore(storePort, random);
    await once(store.#server.listen(0, '127.0.0.1'), 'listening');
    return store;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async #handle({ method, url: path, headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    const fault = performance.now() < this.#outageEndMs ? 'outage' : this.#nextFault();
    if (fault === 'outage') return void response.writeHead(503).end('<Error><Code>SlowDown</Code></Error>');
    if (fault === 'reset') return void response.socket?.resetAndDestroy();
    const forwarded = request({ host: '127.0.0.1', port: this.#storePort, method, path, headers }).end();
    const [stored] = (await once(forwarded, 'response')) as [IncomingMessage];
    const body = await buffer(stored);
    response.writeHead(stored.statusCode!, stored.headers);
    if (fault === undefined) response.end(body);
    else response.write(body.subarray(0, body.length >> 1), () => response.destroy());
  }

  #nextFault(): Fault | undefined {
    if (this.#requests++ % 2 === 0) return undefined;
    if (this.unusedFaults.length === 0) return this.#random.chance(0.5) ? 'reset' : 'half-body';
    const [fault] = this.unusedFaults.splice(this.#random.integer(this.unusedFaults.length), 1);
    if (fault === 'outage') this.#outageEndMs = performance.now() + OUTAGE_MS;
    return fault;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }
}
