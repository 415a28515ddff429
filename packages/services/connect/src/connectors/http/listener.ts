// The HTTP server of the source `http`. It owns the port and the connections, and knows nothing of events.

import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { limitConnections } from '@moldau/http';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from '../../api/connector.ts';
import { errorMessage } from '../../toolkit/retry.ts';

/** Timeout for receiving a complete request. */
const REQUEST_TIMEOUT_MS = 10_000;

interface ListenerOptions {
  readonly host: string;
  readonly port: number;
  readonly path: string;
  readonly maxConnections: number;
  readonly clock: Clock;
}

interface Listener {
  readonly address: string;
  close(): Promise<void>;
}

export async function openListener(options: ListenerOptions, handle: RequestListener): Promise<Listener> {
  const { host, path, clock } = options;
  const server = createServer({
    requestTimeout: REQUEST_TIMEOUT_MS,
    headersTimeout: REQUEST_TIMEOUT_MS,
    connectionsCheckingInterval: 1000,
  });
  limitConnections(server, options.maxConnections);
  server.on('request', handle).listen(options.port, host);
  await once(server, 'listening').catch((error: unknown) => {
    throw new ConnectorFailure(
      `Cannot listen on ${host}:${options.port}: ${errorMessage(error)}. Choose another "port" or "host".`,
    );
  });
  const { port } = server.address() as AddressInfo;
  return {
    address: `http://${host}:${port}${path}`,
    async close() {
      server.close();
      server.closeIdleConnections();
      const timer = clock.setTimer(2000, () => server.closeAllConnections());
      await once(server, 'close');
      timer.cancel();
    },
  };
}
