// The systems that the benchmark `replica` compares. Each keeps the table `orders` of one database equal to
// that of another.
//
// Invariant: a worker runs alone on its core, and has its own broker on the other.
import { join, resolve } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { ConnectRestClient } from '../../test/compatibility/kafka-connect/worker.ts';
import { debeziumConfig, startDebeziumWorker } from '../../test/features/cdc/debezium/debezium-programs.ts';
import { installJava, root } from '../../test/harness/install-cache.ts';
import type { PostgresServer } from '../../test/harness/postgres-server.ts';
import { pin } from '../../test/harness/process-tree.ts';
import { startChild } from '../child.ts';
import { moldau } from '../systems/moldau.ts';
import { LOAD_CORE, onLoadCore } from '../systems/system.ts';
import { JAVA_FLAGS, jsonConverters } from './cdc-load.ts';

export interface Databases {
  readonly source: PostgresServer;
  readonly replica: PostgresServer;
}

export interface Replicator {
  /** The processes besides PostgreSQL's. */
  readonly pids?: { readonly worker: number; readonly broker: number };
  /** @param name that of the database in both servers, and of the slot */
  start(name: string): Promise<void>;
  stop(name: string): Promise<void>;
}

export interface WorkerOptions extends Databases {
  /** A new directory. */
  readonly directory: string;
  readonly cleanup: AsyncDisposableStack;
}

type Config = Record<string, string>;

const TIMEOUT_MS = 300_000;
const SINK = { 'collection.name.format': '${source.table}', 'insert.mode': 'upsert' };

/** Runs a checkout's worker from its sources, with the configs of the guide. */
export async function startMoldau(
  checkout: string,
  { source, replica, directory, cleanup }: WorkerOptions,
  nodeFlags: readonly string[] = [],
): Promise<Replicator> {
  const broker = await moldau(root).start(join(directory, 'broker'));
  cleanup.defer(() => broker.stop());
  const port = await freePort();
  const program = resolve(checkout, 'packages/apps/cli/src/main.ts');
  const serve = ['connect', 'serve', '--listen', `127.0.0.1:${port}`, '--brokers', broker.address];
  const worker = startChild(onLoadCore(process.execPath, ...nodeFlags, program, ...serve));
  cleanup.defer(() => worker.stop());
  return await withConnectors(
    new ConnectRestClient(port),
    { worker: worker.pid, broker: broker.pid },
    (name) => ({
      source: {
        'connector.class': 'postgres-source',
        'connection.url': source.url(name),
        'topic.prefix': name,
        'slot.name': name,
      },
      sink: {
        'connector.class': 'debezium-postgres',
        'connection.url': replica.url(name),
        'schema.evolution': 'full',
      },
    }),
  );
}

export async function startDebezium({
  source,
  replica,
  directory,
  cleanup,
}: WorkerOptions): Promise<Replicator> {
  const broker = await moldau(root).start(join(directory, 'broker'));
  cleanup.defer(() => broker.stop());
  const { process: worker, rest } = await startDebeziumWorker({
    bootstrap: broker.address,
    group: 'java',
    directory,
    javaFlags: JAVA_FLAGS,
    // Kafka's default.
    properties: ['offset.flush.interval.ms=60000'],
    install: installJdbcSink,
  });
  cleanup.defer(() => worker.kill());
  const pids = { worker: worker.child.pid!, broker: broker.pid };
  // The JDBC sink rejects events without schemas.
  const replicator = await withConnectors(rest, pids, (name) => ({
    source: { ...debeziumConfig(source, name), ...jsonConverters(true) },
    sink: {
      'connector.class': 'io.debezium.connector.jdbc.JdbcSinkConnector',
      'connection.url': `jdbc:postgresql://127.0.0.1:${replica.port}/${name}`,
      'connection.username': 'postgres',
      'connection.password': 'unused',
      'primary.key.mode': 'record_key',
      'delete.enabled': 'true',
      'schema.evolution': 'basic',
      ...jsonConverters(true),
    },
  }));
  pin([pids.worker], LOAD_CORE);
  return replicator;
}

export function createLogicalReplication({ source, replica }: Databases): Replicator {
  return {
    async start(name) {
      await source.sql(`create publication ${name} for table orders`, name);
      await replica.sql(
        `create subscription ${name} connection '${source.url(name)}' publication ${name}`,
        name,
      );
    },
    stop: async (name) => void (await replica.sql(`drop subscription ${name}`, name)),
  };
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installJdbcSink(): ReturnType<typeof installJava> {
  const worker = join(root, 'test/compatibility/kafka-connect/ConnectWorker.java');
  return installJava('bench-debezium', join(import.meta.dirname, 'pom.xml'), [worker]);
}

async function withConnectors(
  rest: ConnectRestClient,
  pids: NonNullable<Replicator['pids']>,
  configure: (name: string) => { readonly source: Config; readonly sink: Config },
): Promise<Replicator> {
  await rest.callWithRetry('GET', '/connectors', undefined, TIMEOUT_MS);
  const create = async (connector: string, config: Config): Promise<void> => {
    await rest.callWithRetry('PUT', `/connectors/${connector}/config`, config, TIMEOUT_MS);
    await rest.awaitRunning(connector, TIMEOUT_MS);
  };
  return {
    pids,
    async start(name) {
      const { source, sink } = configure(name);
      await create(`${name}-source`, { ...source, 'table.include.list': 'public.orders' });
      await create(`${name}-sink`, { ...sink, ...SINK, topics: `${name}.public.orders` });
    },
    async stop(name) {
      for (const part of ['sink', 'source'])
        await rest.callWithRetry('DELETE', `/connectors/${name}-${part}`, undefined, TIMEOUT_MS);
    },
  };
}
