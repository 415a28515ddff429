// The workers under comparison: how to start each, detect that it is ready, and start its connector.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ConnectRest } from '../../test/connect/connect-rest.ts';
import { workerFile } from '../../test/connect/worker.ts';
import { JavaPrograms } from '../../test/crash/java-programs.ts';
import type { Child } from '../child.ts';
import { freePort } from '../free-port.ts';

export interface Worker {
  /** The worker's name in the report. */
  readonly name: string;
  readonly command: readonly string[];
  /** The consumer group that reads the topic. */
  readonly group: string;
  /** Resolves when the worker is ready. */
  readonly started: (child: Child) => Promise<void>;
  /** Starts the connector, unless it starts automatically. */
  readonly begin: () => Promise<void>;
}

export interface WorkerPlace {
  readonly address: string;
  /** Path of the installed `moldau` command. */
  readonly command: string;
  readonly folder: string;
  readonly round: number;
}

const LIMIT_MS = 120_000;
/** The commit interval of both workers. */
export const COMMIT_MS = 1000;
/** The JVM options of Kafka's own start script. */
const KAFKA_JVM = [
  '-Xms256M',
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-Djava.awt.headless=true',
];

/** `moldau connect run` with one connector. */
export function ourWorker(kind: string, place: WorkerPlace, settings: object): Worker {
  const name = `${kind}-${place.round}`;
  const file = join(place.folder, `${name}.json`);
  mkdirSync(place.folder, { recursive: true });
  const common = { 'connector.class': kind, topics: 'clicks', 'offset.flush.interval.ms': COMMIT_MS };
  writeFileSync(file, JSON.stringify({ connectors: { [name]: { ...common, ...settings } } }));
  return {
    name: `Moldau, ${kind}`,
    command: [process.execPath, place.command, 'connect', 'run', file, '--brokers', place.address],
    group: `connect-${name}`,
    started: (child) => until(() => child.tail().includes('Running'), child),
    begin: () => Promise.resolve(),
  };
}

/** Kafka Connect's worker with FileStreamSink. */
export async function kafkaConnect({ address, folder, round }: WorkerPlace): Promise<Worker> {
  const programs = await JavaPrograms.install(
    'java-connect',
    join(import.meta.dirname, '..', '..', 'test', 'connect'),
  );
  const port = await freePort();
  const rest = new ConnectRest(port);
  const own = join(folder, `kafka-${round}`);
  const file = workerFile({ bootstrap: address, group: 'workers', port, folder: own, exactlyOnce: false });
  const config = {
    'connector.class': 'org.apache.kafka.connect.file.FileStreamSinkConnector',
    topics: 'clicks',
    file: join(own, 'sink.txt'),
    'tasks.max': '1',
  };
  return {
    name: 'Kafka Connect, FileStreamSink',
    command: programs.command(
      'org.apache.kafka.connect.cli.ConnectDistributed',
      [file],
      'warn',
      '2g',
      KAFKA_JVM,
    ),
    group: 'connect-file',
    started: () =>
      rest
        .patiently('the worker', LIMIT_MS, async () => ({ value: await rest.call('GET', '/connectors') }))
        .then(() => {}),
    begin: async () => void (await rest.insist('PUT', '/connectors/file/config', config, LIMIT_MS)),
  };
}

async function until(done: () => boolean, child: Child): Promise<void> {
  const end = performance.now() + LIMIT_MS;
  while (!done()) {
    if (performance.now() > end) throw new Error(`the worker did not start: ${child.tail()}`);
    await delay(5);
  }
}
