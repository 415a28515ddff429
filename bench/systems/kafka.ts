// Apache Kafka as a system under test, in three configurations: with default configs (an acknowledged record
// may be only in the page cache), with `log.flush.interval.messages=1` (Moldau's default guarantee), and as a
// cluster.
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { poll } from '@moldau/runtime/test-support';
import { run } from '../child.ts';
import { startServer, type System, type SystemName } from './system.ts';
import { INSTALL_TIMEOUT_MS } from '../../test/harness/install-cache.ts';
import { assertMayInstall } from '../../test/harness/missing-tool.ts';
import { configFlags } from '../../test/harness/serve-command.ts';

const KAFKA_VERSION = '4.4.0';

export interface KafkaHome {
  readonly services: string;
  /** Contains lib/*.jar. */
  readonly dist: string;
}

const START_TIMEOUT_MS = 240_000;
const POLL_MS = 200;

export function kafka(home: KafkaHome): System {
  return createKafkaSystem(home, 'kafka', 'Kafka with default configs (no fsync)', []);
}

/** Something that the benchmark needs is missing. The message says where it was expected. */
export class NotFound extends Error {
  override readonly name = 'NotFound';
  readonly code = 'NOT_FOUND';
}

/** Locates Kafka, downloading its jars if necessary. */
export async function findKafka(root: string): Promise<KafkaHome> {
  const services = join(root, 'test', 'services');
  const dist = process.env['KAFKA_DIST'] ?? join(tmpdir(), `kafka-dist-${KAFKA_VERSION}`);
  if (!existsSync(join(dist, 'ok'))) {
    assertMayInstall('bench-kafka');
    process.stderr.write(`bench: fetching Kafka ${KAFKA_VERSION}'s jars, once ...\n`);
    await run([join(services, 'kafka-foreground'), '--install'], {
      env: { ...process.env, KAFKA_DIST: dist, KAFKA_VERSION },
      timeoutMs: INSTALL_TIMEOUT_MS,
    });
  }
  return { services, dist };
}

function createKafkaSystem(
  home: KafkaHome,
  name: SystemName,
  title: string,
  configs: readonly string[],
  brokers = 1,
): System {
  const script = join(home.services, 'kafka-foreground');
  return {
    name,
    title,
    start: (dir, extraConfigs = () => []) =>
      startServer(title, {
        command: (port) => [
          script,
          '--port',
          String(port),
          '--dir',
          dir,
          '--brokers',
          String(brokers),
          ...configFlags([...configs, ...extraConfigs(port)]),
        ],
        env: { ...process.env, KAFKA_DIST: home.dist, KAFKA_VERSION },
        timeoutMs: START_TIMEOUT_MS,
        // Exclude the script's shell, which only waits for the JVM.
        process: (processName) => processName === 'java',
      }),
  };
}

export function kafkaFsync(home: KafkaHome): System {
  return createKafkaSystem(home, 'kafka-fsync', 'Kafka with log.flush.interval.messages=1', [
    'log.flush.interval.messages=1',
  ]);
}

/** Three brokers on one core. A record is acknowledged when all in-sync replicas have it in memory. */
export function kafkaCluster(home: KafkaHome): System {
  const configs = [
    'default.replication.factor=3',
    'min.insync.replicas=2',
    'offsets.topic.replication.factor=3',
  ];
  const title = 'Kafka, three brokers with default configs (no fsync), replication factor 3';
  const cluster = createKafkaSystem(home, 'kafka-cluster', title, configs, 3);
  return {
    ...cluster,
    async start(dir) {
      const server = await cluster.start(dir);
      // The first broker responds before the others are up. The script prints READY when all are.
      await poll(() => server.tail().includes('READY'), { timeoutMs: START_TIMEOUT_MS, intervalMs: POLL_MS });
      return server;
    },
  };
}
