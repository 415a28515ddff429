// Starts Debezium, in its embedded engine or on a Kafka Connect worker.
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { ConnectRestClient, writeWorkerProperties } from '../../../compatibility/kafka-connect/worker.ts';
import { installJava, root, SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import type { PostgresServer } from '../../../harness/postgres-server.ts';

export interface DebeziumWorker {
  readonly process: ProgramProcess;
  readonly rest: ConnectRestClient;
}

/** Returns a config that Debezium and our source both accept. */
export function debeziumConfig(server: PostgresServer, name: string): Record<string, string> {
  return {
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'plugin.name': 'pgoutput',
    'database.hostname': '127.0.0.1',
    'database.port': String(server.port),
    'database.user': 'postgres',
    'database.password': 'unused',
    'database.dbname': name,
    'topic.prefix': name,
    'slot.name': name,
  };
}

export async function startEmbeddedDebezium(
  config: object,
  onLine: (line: string) => void,
): Promise<ProgramProcess> {
  const pairs = Object.entries({ name: 'oracle', ...config }).map(([name, value]) => `${name}=${value}`);
  const command = [...(await javaCommand(SHORT_LIVED_JVM)), 'EmbeddedDebezium', ...pairs];
  return new ProgramProcess({ name: 'Debezium', command, onLine, readyPattern: /Processing messages/ });
}

/**
 * @param options.javaFlags default: a JVM that starts quickly
 * @param options.properties lines that override those of the worker's config
 * @param options.install default: the jars of the source connector
 */
export async function startDebeziumWorker(options: {
  readonly bootstrap: string;
  readonly group: string;
  readonly directory: string;
  readonly javaFlags?: readonly string[];
  readonly properties?: readonly string[];
  readonly install?: typeof installDebezium;
}): Promise<DebeziumWorker> {
  const port = await freePort();
  const file = writeWorkerProperties({ ...options, port, exactlyOnce: false });
  appendFileSync(file, (options.properties ?? []).join('\n'));
  const java = await javaCommand(options.javaFlags ?? SHORT_LIVED_JVM, options.install);
  const command = [...java, 'ConnectWorker', file];
  const rest = new ConnectRestClient(port);
  const logFile = join(options.directory, 'worker.log');
  return {
    rest,
    process: new ProgramProcess({
      name: 'Kafka Connect',
      command,
      logFile,
      onFailure: (error) => rest.fail(error),
    }),
  };
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installDebezium(): ReturnType<typeof installJava> {
  const sources = [
    join(import.meta.dirname, 'EmbeddedDebezium.java'),
    join(root, 'test/compatibility/kafka-connect/ConnectWorker.java'),
  ];
  return installJava('debezium', join(import.meta.dirname, 'pom.xml'), sources);
}

async function javaCommand(flags: readonly string[], install = installDebezium): Promise<string[]> {
  const { java, classPath } = await install();
  return [java, ...flags, '-Duser.timezone=UTC', '-Dfile.encoding=UTF-8', '-cp', classPath];
}
