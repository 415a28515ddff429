// The schema registry of a test broker, behind a proxy that counts requests and injects faults. Its
// compatibility level is NONE, because tests write unrelated schemas to one subject.

import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';

export interface TestRegistry extends AsyncDisposable {
  /** The URL of the proxy. */
  readonly url: string;
  /** A client that bypasses the proxy. */
  readonly client: RegistryClient;
  /** The number of requests that the proxy has received. */
  readonly requests: number;
  /** If not 200, every request fails with this status. */
  status: number;
  /** Serves a schema that the registry might reject, as a more lenient registry would. Returns its id. */
  inject(schemaType: string, schema: string): number;
}

const FIRST_INJECTED_ID = 1_000_000;

/** @param options.credentials the `user:password` that the proxy requires */
export async function startTestRegistry({
  credentials,
}: { readonly credentials?: string } = {}): Promise<TestRegistry> {
  const broker = await startBroker();
  // The first request loads the registry, which is slow on a busy machine.
  const client = new RegistryClient({ url: broker.schemaRegistryUrl, requestTimeout: 120_000 });
  await client.setConfig(undefined, { compatibilityLevel: 'NONE' });
  const injected = new Map<string, object>();
  const server = createServer((request, response) => {
    registry.requests++;
    const { url = '', method, headers } = request;
    const respond = (status: number, body: object): void =>
      void response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    if (credentials !== undefined && headers.authorization !== `Basic ${btoa(credentials)}`)
      return respond(401, { error_code: 401, message: 'Unauthorized' });
    if (registry.status !== 200)
      return respond(registry.status, { error_code: 50_001, message: 'Error in the backend' });
    if (injected.has(url)) return respond(200, injected.get(url)!);
    const { host: _, authorization: __, ...forwarded } = headers;
    const upstream = forward(broker.schemaRegistryUrl + url, { method, headers: forwarded }, (result) =>
      result.pipe(response.writeHead(result.statusCode!, result.headers)),
    );
    request.pipe(upstream.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const registry = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    client,
    requests: 0,
    status: 200,
    inject(schemaType: string, schema: string): number {
      const id = FIRST_INJECTED_ID + injected.size;
      injected.set(`/schemas/ids/${id}`, { schemaType, schema });
      return id;
    },
    async [Symbol.asyncDispose]() {
      // A converter keeps trying to restore its schemas here, so no other test's registry may get the port.
      server.unref().on('connection', (socket) => socket.destroy());
      server.closeAllConnections();
      await broker[Symbol.asyncDispose]();
    },
  };
  return registry;
}
