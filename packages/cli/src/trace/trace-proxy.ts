// The proxy behind `moldau trace`. It opens a listener for each broker when a response first names that
// broker, so that all of a client's traffic passes through it.

import { connect as connectPlain, createServer, type Server, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { TlsConfig } from '../command/connection-options.ts';
import { rewriteResponse, type Endpoint } from './change-response.ts';
import type { DecodedMessage } from './exchange.ts';
import { proxyConnection } from './proxied-connection.ts';

export interface TraceEvents {
  connected(connection: number, broker: Endpoint): void;
  closed(connection: number, reason: Error | undefined): void;
  request(connection: number, broker: Endpoint, request: DecodedMessage): void;
  response(connection: number, broker: Endpoint, response: DecodedMessage, ms: number): void;
  opaque(connection: number, bytes: number, direction: 'request' | 'response'): void;
}

export interface TraceOptions {
  readonly listen: Endpoint;
  readonly broker: Endpoint;
  readonly tls: TlsConfig | undefined;
  readonly events: TraceEvents;
}

export class TraceProxy {
  readonly #options: TraceOptions;
  readonly #listeners = new Map<string, Promise<{ server: Server; endpoint: Endpoint }>>();
  readonly #sockets = new Set<Socket>();
  #connections = 0;

  constructor(options: TraceOptions) {
    this.#options = options;
  }

  /** Starts the bootstrap listener and returns its address. */
  async start(): Promise<Endpoint> {
    const { listen, broker } = this.#options;
    return (await this.#listenFor(broker, listen.port)).endpoint;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    for (const listener of this.#listeners.values()) (await listener).server.close();
  }

  #listenFor(broker: Endpoint, port: number): Promise<{ server: Server; endpoint: Endpoint }> {
    const key = `${broker.host}:${broker.port}`;
    let listener = this.#listeners.get(key);
    if (listener === undefined) {
      listener = this.#listen(broker, port);
      this.#listeners.set(key, listener);
    }
    return listener;
  }

  #listen(broker: Endpoint, port: number): Promise<{ server: Server; endpoint: Endpoint }> {
    const { host } = this.#options.listen;
    return new Promise((resolve, reject) => {
      const server = createServer((client) => void this.#accept(client, broker));
      server.once('error', reject);
      server.listen(port, host, () => {
        const address = server.address();
        if (address === null || typeof address === 'string') reject(new Error('the listener has no port'));
        else resolve({ server, endpoint: { host, port: address.port } });
      });
    });
  }

  async #accept(client: Socket, broker: Endpoint): Promise<void> {
    const { tls, events } = this.#options;
    const connection = ++this.#connections;
    const { host, port } = broker;
    const upstream =
      tls === undefined
        ? connectPlain({ host, port, noDelay: true })
        : connectTls({ host, port, servername: host, ...tls });
    client.setNoDelay(true);
    for (const socket of [client, upstream]) {
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
      // The read loops report errors. This handler also keeps an 'error' event from crashing the process.
      socket.on('error', () => (socket === upstream ? client.destroy() : upstream.destroy()));
    }
    events.connected(connection, broker);
    const reason = await proxyConnection(client, upstream, {
      request: (request) => events.request(connection, broker, request),
      response: (response, ms) => events.response(connection, broker, response, ms),
      opaque: (bytes, direction) => events.opaque(connection, bytes, direction),
      rewrite: ({ apiKey, message }) =>
        rewriteResponse(apiKey, message!, async (address) => (await this.#listenFor(address, 0)).endpoint),
    });
    events.closed(connection, reason);
  }
}
