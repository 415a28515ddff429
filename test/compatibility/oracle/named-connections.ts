// Connections to one server, by a name that the caller chooses. A request without a response is a result that
// can be compared, and the next request opens a new connection.
import { setTimeout as delay } from 'node:timers/promises';
import type { StructValue } from '@moldau/protocol/test-support';
import { WireClient } from '../../harness/wire-client.ts';

export class NamedConnections implements Disposable {
  readonly #port: number;
  readonly #timeoutMs: number;
  readonly #clients = new Map<string, WireClient>();

  constructor(address: string, timeoutMs: number) {
    this.#port = Number(address.slice(address.lastIndexOf(':') + 1));
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the response, or an object with the error message if there is none. */
  async send(
    name: string,
    request: (client: WireClient) => Promise<StructValue>,
    {
      timeoutMs = this.#timeoutMs,
      ...options
    }: { localAddress?: string; timeoutMs?: number | undefined } = {},
  ): Promise<StructValue> {
    try {
      const client = this.#clients.get(name) ?? (await WireClient.open(this.#port, options));
      this.#clients.set(name, client);
      const timeout = delay(timeoutMs, undefined, { ref: false });
      const response = await Promise.race([request(client), timeout]);
      if (response === undefined) throw new Error('timed out waiting for a response');
      return response;
    } catch (error) {
      this.#clients.get(name)?.close();
      this.#clients.delete(name);
      return { noResponse: (error as Error).message };
    }
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client.close();
  }
}
