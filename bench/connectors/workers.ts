// The workers under comparison: how to start each, detect that it is ready, and start its connector.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ConnectRestClient } from '../../test/connect/connect-rest.ts';
import { writeWorkerProperties } from '../../test/connect/worker.ts';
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

export interface WorkerSetup {
  readonly address: string;
  /** Path of the installed `moldau` command. */
  readonly command: string;
  readonly directory: string;
  readonly round: number;
}

const START_TIMEOUT_MS = 120_000;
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
export function moldauWorker(kind: string, setup: WorkerSetup, config: object): Worker {
  const name = `${kind}-${setup.round}`;
  const file = join(setup.directory, `${name}.json`);
  mkdirSync(setup.directory, { recursive: true });
  const common = { 'connector.class': kind, topics: 'clicks', 'offset.flush.interval.ms': COMMIT_MS };
  writeFileSync(file, JSON.stringify({ connectors: { [name]: { ...common, ...config } } }));
  return {
    name: `Moldau, ${kind}`,
    command: [process.execPath, setup.command, 'connect', 'run', file, '--brokers', setup.address],
    group: `connect-${name}`,
    started: (child) => until(() => child.tail().includes('Running'), child),
    begin: () => Promise.resolve(),
  };
}

/** Kafka Connect's worker with FileStreamSink. */
export async function kafkaConnect({ address, directory, round }: WorkerSetup): Promise<Worker> {
  const programs = await JavaPrograms.install(
    'java-connect',
    join(import.meta.dirname, '..', '..', 'test', 'connect'),
  );
  const port = await freePort();
  const rest = new ConnectRestClient(port);
  const workerDirectory = join(directory, `kafka-${round}`);
  const file = writeWorkerProperties({ bootstrap: address, group: 'workers', port, directory: workerDirectory, exactlyOnce: false });
  const config = {
    'connector.class': 'org.apache.kafka.connect.file.FileStreamSinkConnector',
    topics: 'clicks',
    file: join(workerDirectory, 'sink.txt'),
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
        .retry('the worker', START_TIMEOUT_MS, async () => ({ value: await rest.call('GET', '/connectors') }))
        .then(() => {}),
    begin: async () => void (await rest.callWithRetry('PUT', '/connectors/file/config', config, START_TIMEOUT_MS)),
  };
}

async function until(done: () => boolean, child: Child): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (!done()) {
    if (performance.now() > deadline) throw new Error(`the worker did not start: ${child.tail()}`);
    await delay(5);
  }
}
