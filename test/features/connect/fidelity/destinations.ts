// The real destinations of the matrix: configures a sink for each, and describes the location of the stored
// records for readers.py.

import { once } from 'node:events';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { installPythonEnvironment } from '../../../harness/install-cache.ts';
import { runCommand } from '../../../harness/run-command.ts';
import type { ServiceName } from '../../../harness/killable-service.ts';

export const SINKS = ['postgres', 'search', 'parquet', 'avro', 'json', 'webhook'] as const;

export type Sink = (typeof SINKS)[number];

/** The argument of `read()` in readers.py. */
interface Location {
  readonly sink: Sink;
  /** A table, an index or a directory. */
  readonly name: string;
  readonly port: number | undefined;
}

export interface Destinations extends AsyncDisposable {
  /** A temporary directory that is deleted on disposal. */
  readonly directory: string;
  /**
   * Returns the configs of a sink that writes to `name`, which must be lower-case letters, digits and `_`.
   */
  config(sink: Sink, name: string): Readonly<Record<string, unknown>>;
  locate(sink: Sink, name: string): Location;
  /** Runs a script of this directory with pyarrow and fastavro, and returns its output. */
  python(script: string, ...args: readonly string[]): Promise<string>;
}

/** @throws MissingToolError if a service or Python is not available */
export async function startDestinations(
  sinks: readonly Sink[],
  servicePort: (name: ServiceName) => Promise<number>,
): Promise<Destinations> {
  await using stack = new AsyncDisposableStack();
  const directory = mkdtempSync(join(tmpdir(), 'moldau-destinations-'));
  stack.defer(() => rmSync(directory, { recursive: true, force: true }));
  const ports: Partial<Record<Sink, number>> = {};
  const start = async (sink: Sink, service: ServiceName): Promise<void> => {
    if (sinks.includes(sink)) ports[sink] = await servicePort(service);
  };
  const [interpreter] = await Promise.all([
    installPythonEnvironment('connect-readers', join(import.meta.dirname, '../requirements.txt')),
    start('postgres', 'postgres'),
    start('search', 'opensearch'),
  ]);
  ports.webhook = await startReceiver(join(directory, 'webhook'), stack);
  const locate = (sink: Sink, name: string): Location => {
    const inService = sink === 'postgres' || sink === 'search';
    return { sink, name: inService ? name : join(directory, sink, name), port: ports[sink] };
  };
  const python: Destinations['python'] = (script, ...args) =>
    runCommand(interpreter, ['-B', join(import.meta.dirname, script), ...args], { deadlineMs: 600_000 });
  const cleanup = stack.move();
  return {
    directory,
    locate,
    python,
    config: (sink, name) => sinkConfig(locate(sink, name), name),
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  };
}

function sinkConfig({ sink, name: path, port }: Location, name: string): Readonly<Record<string, unknown>> {
  switch (sink) {
    case 'postgres':
      return {
        'connector.class': 'postgres',
        'connection.url': `jdbc:postgresql://127.0.0.1:${port}/postgres`,
        'connection.user': 'postgres',
        'table.name.format': name,
        'auto.create': true,
        'auto.evolve': true,
      };
    case 'search':
      return {
        'connector.class': 'search',
        'connection.url': `http://127.0.0.1:${port}`,
        index: name,
        'key.ignore': true,
      };
    case 'webhook':
      return {
        'connector.class': 'webhook',
        'http.url': `http://127.0.0.1:${port}/${name}`,
        'request.body.format': 'json',
        'batching.enabled': true,
      };
    default:
      return {
        'connector.class': 'files',
        directory: path,
        'format.class': sink,
        'rotate.interval.ms': 1000,
      };
  }
}

/** Appends each request body as one line to the file that is named by the request's path. */
async function startReceiver(directory: string, stack: AsyncDisposableStack): Promise<number> {
  mkdirSync(directory);
  const server = createServer((request, response) => {
    buffer(request).then(
      (body) => {
        if (request.method === 'POST')
          appendFileSync(join(directory, request.url!), Buffer.concat([body, Buffer.from('\n')]));
        response.writeHead(204).end();
      },
      () => response.destroy(),
    );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  stack.defer(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}
