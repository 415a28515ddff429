// A TCP proxy that breaks the connection at a chosen request, for fault injection against a real server.

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface DisconnectingProxy {
  readonly port: number;
  /**
   * Runs a scenario twice for each request that it sends after calling `arm`. One run loses the request, and
   * the other loses its response. The last run has no fault.
   *
   * @param scenario receives a unique `name` that consists of letters, digits and `_`
   * @returns the number of requests
   */
  atEveryStep(scenario: (arm: () => void, name: string) => Promise<void>): Promise<number>;
  close(): void;
}

/** Starts the proxy. All bytes that the client sends before the server responds count as one request. */
export async function startDisconnectingProxy(targetPort: number): Promise<DisconnectingProxy> {
  let fault: { remaining: number; loses: 'request' | 'response' } | undefined;
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port: targetPort, host: '127.0.0.1', noDelay: true });
    let inRequest = false;
    let losesResponse = false;
    client.on('data', (chunk) => {
      if (!inRequest && fault !== undefined && fault.remaining-- === 0) {
        losesResponse = fault.loses === 'response';
        fault = undefined;
        if (!losesResponse) client.destroy();
      }
      inRequest = true;
      if (!client.destroyed) upstream.write(chunk);
    });
    upstream.on('data', (chunk) => {
      inRequest = false;
      if (losesResponse) client.destroy();
      else client.write(chunk);
    });
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(socket);
      socket
        .on('error', () => {})
        .on('close', () => {
          sockets.delete(socket);
          other.destroy();
        });
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    async atEveryStep(scenario) {
      for (let step = 0; ; step++) {
        for (const loses of ['request', 'response'] as const) {
          await scenario(() => (fault = { remaining: step, loses }), `${step}_${loses}`);
          if (fault === undefined) continue;
          fault = undefined;
          return step;
        }
      }
    },
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
