// The built-in worker of `moldau serve` (built-in-worker.ts), for simulations. Its REST API and its
// collectors are called without HTTP, and an archive in a directory writes to a simulated disk.
//
// Invariant: it opens no real socket or file.

import { EventEmitter } from 'node:events';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { TableStore } from '@moldau/archive-format/table-store';
import type { Kafka, Logger } from '@moldau/client';
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import type { Disk } from '@moldau/runtime';
import type { RegistryClientOptions } from '@moldau/schemas/client/registry-client';
import { defineSink } from '../src/api/connector.ts';
import { ArchiveSink } from '../src/archive/archive-sink.ts';
import { archive } from '../src/connectors/archive.ts';
import { builtInAccess } from '../src/plan/connector-access.ts';
import { workerOptions } from '../src/process/start-connect-worker.ts';
import { Loggers } from '../src/rest/loggers.ts';
import { createRestApp } from '../src/rest/rest-app.ts';
import { createRoutes } from '../src/rest/routes.ts';
import { DirectoryStore, rethrowClassified } from '../src/stores/file-store.ts';
import { ConnectWorker } from '../src/worker/worker.ts';

export interface SimulatedWorkerOptions {
  readonly kafka: Kafka;
  readonly id: string;
  readonly clusterId: string;
  readonly registry: RegistryClientOptions & { readonly url: string };
  /** The value of --connect-dir, on `disk`. */
  readonly directory: string;
  readonly disk: Disk;
  /** Called before each operation of an archive. It can throw a DiskError. */
  readonly onAccess: (kind: 'read' | 'write') => void;
  readonly logger: Logger;
}

export class SimulatedWorker {
  readonly worker: ConnectWorker;
  readonly #rest: ReturnType<typeof createRestApp>;
  readonly #collectors = new Map<string, RequestListener>();

  constructor(options: SimulatedWorkerOptions) {
    const { kafka, logger } = options;
    const { group, configTopic: configs, statusTopic: states } = BUILT_IN_CONNECT;
    const loggers = new Loggers();
    // The worker's process resolves relative paths in its directory, which a simulation cannot change.
    const access = builtInAccess(process.cwd(), { ...options.registry, auth: { token: 'worker' } });
    const chosen = { kafka, logger, group, topics: { configs, states }, plugins: [defineArchive(options)] };
    this.worker = new ConnectWorker(workerOptions(chosen, kafka, options.id, loggers, access));
    this.worker.collectors.serve = async (_, path, handle) => {
      this.#collectors.set(path, handle);
      return { url: `http://${options.id}${path}`, close: async () => void this.#collectors.delete(path) };
    };
    this.#rest = createRestApp(this.worker, createRoutes(this.worker, loggers, options.clusterId), undefined);
  }

  /** Calls the REST API, and returns the parsed response. An error has the HTTP `status`. */
  async call(method: string, path: string, body?: unknown): Promise<unknown> {
    const content = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const request = new Request(`http://worker${path}`, { method, ...(body !== undefined && content) });
    const response = await this.#rest.fetch(request);
    const result = JSON.parse((await response.text()) || '{}') as { message?: string };
    if (response.ok) return result;
    throw Object.assign(new Error(result.message), { status: response.status });
  }

  /** Posts an event as a browser would, and returns the HTTP status. */
  collect(path: string, event: object): Promise<number> {
    const handle = this.#collectors.get(path);
    if (handle === undefined) return Promise.resolve(503);
    const request = Object.assign(new EventEmitter(), {
      method: 'POST',
      url: path,
      headers: { 'user-agent': 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0' },
      socket: { remoteAddress: '203.0.113.7' },
    });
    return new Promise((resolve) => {
      const response = {
        req: request,
        setHeader: () => response,
        writeHead: (status: number) => ({ end: () => resolve(status) }),
      };
      handle(request as unknown as IncomingMessage, response as unknown as ServerResponse);
      request.emit('data', Buffer.from(JSON.stringify(event)));
      request.emit('end');
    });
  }
}

/** The sink `archive` with its real configs and checks. Only the disk differs. */
function defineArchive({ disk, directory, onAccess }: SimulatedWorkerOptions) {
  return defineSink({
    ...archive,
    async open({ name, config, clock, random, logger }) {
      const path = `${directory}/${config.url}`;
      return new ArchiveSink({
        store: observe(new DirectoryStore(disk, path), onAccess),
        location: async () => `file://${path}`,
        closeStore: async () => {},
        clock,
        random,
        logger,
        intervalMs: config['commit.interval.ms'],
        retention: { connector: name, ms: config['retention.ms'] },
      });
    },
  });
}

function observe(files: TableStore, onAccess: SimulatedWorkerOptions['onAccess']): TableStore {
  const run = <T>(kind: 'read' | 'write', operation: () => Promise<T>): Promise<T> =>
    Promise.try(onAccess, kind).then(operation).catch(rethrowClassified);
  return {
    list: (path) => run('read', () => files.list(path)),
    read: (path) => run('read', () => files.read(path)),
    write: (path, content) => run('write', () => files.write(path, content)),
    claim: (path, content) => run('write', () => files.claim(path, content)),
    remove: (paths) => run('write', () => files.remove(paths)),
  };
}
