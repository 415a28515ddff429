// Apache Kafka as a system under test, in three configurations: with default configs (an acknowledged record
// may be only in the page cache), with `log.flush.interval.messages=1` (Moldau's default guarantee), and as a
// cluster.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startServer, type System, type SystemName } from './system.ts';
import { KAFKA_VERSION, type KafkaHome } from './kafka-home.ts';

const START_TIMEOUT_MS = 60_000;
const POLL_MS = 200;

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
          ...[...configs, ...extraConfigs(port)].flatMap((config) => ['--set', config]),
        ],
        env: { ...process.env, KAFKA_DIST: home.dist, KAFKA_VERSION },
        timeoutMs: START_TIMEOUT_MS,
        // Exclude the script's shell, which only waits for the JVM.
        process: (processName) => processName === 'java',
      }),
  };
}

export function kafka(home: KafkaHome): System {
  return createKafkaSystem(home, 'kafka', 'Kafka with default configs (no fsync)', []);
}

export function kafkaFsync(home: KafkaHome): System {
  return createKafkaSystem(home, 'kafka-fsync', 'Kafka with log.flush.interval.messages=1', [
    'log.flush.interval.messages=1',
  ]);
}

/** Three brokers on one core. A record is acknowledged when at least two have it on disk. */
export function kafkaCluster(home: KafkaHome): System {
  const configs = [
    'log.flush.interval.messages=1',
    'default.replication.factor=3',
    'min.insync.replicas=2',
    'offsets.topic.replication.factor=3',
  ];
  const title = 'Kafka, three brokers with log.flush.interval.messages=1';
  const cluster = createKafkaSystem(home, 'kafka-cluster', title, configs, 3);
  return {
    ...cluster,
    async start(dir) {
      const server = await cluster.start(dir);
      // The first broker responds before the others are up. The script prints READY when all are.
      for (let waited = 0; !server.tail().includes('READY') && waited < START_TIMEOUT_MS; waited += POLL_MS)
        await delay(POLL_MS);
      return server;
    },
  };
}
