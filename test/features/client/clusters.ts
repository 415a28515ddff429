// Starts the clusters that the suite runs against: Moldau as separate processes, or Apache Kafka (4.4.0 by
// default).
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startCluster, startMoldau as startMoldauProcess } from '../../harness/broker-under-test.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { installKafka } from '../../compatibility/interop/java/tools.ts';
import { installRelease, type KafkaRelease } from './kafka-versions/release.ts';
import { ZookeeperKafka } from './kafka-versions/zookeeper-kafka.ts';
import { KAFKA_TEST_CONFIGS, TEST_CONFIGS } from './test-configs.ts';
import { configFlags } from '../../harness/serve-command.ts';

export interface StartedCluster {
  readonly kind: 'moldau' | 'kafka';
  /** The display name, including the version if one was requested. */
  readonly name: string;
  /** `host:port[,host:port...]` */
  readonly bootstrap: string;
  /** Stops the cluster and removes its data, if it was started here. */
  stop(): Promise<void>;
}

const MOLDAU_BROKERS = 3;

const MOLDAU_FLAGS = ['--log-level', 'warn', ...configFlags(TEST_CONFIGS)];

export async function startMoldau(): Promise<StartedCluster> {
  const moldau = await startMoldauProcess(['--brokers', String(MOLDAU_BROKERS), ...MOLDAU_FLAGS]);
  return {
    kind: 'moldau',
    name: 'moldau',
    bootstrap: moldau.bootstrap,
    stop: async () => void (await moldau.stop()),
  };
}

/**
 * Starts three processes on PostgreSQL, with or without S3.
 *
 * @throws MissingToolError
 */
export async function startMoldauCluster(bucket: boolean): Promise<StartedCluster> {
  const { brokers, end } = await startCluster({
    on: 'cluster',
    bucket,
    count: MOLDAU_BROKERS,
    flags: MOLDAU_FLAGS,
    seed: 0,
  });
  return { kind: 'moldau', name: 'moldau (cluster mode)', bootstrap: brokers.bootstrap, stop: () => end() };
}

/**
 * @param release defaults to 4.4.0
 * @throws MissingToolError if Java or Maven is missing, or Error if the version cannot be installed
 */
export async function startKafka(release?: KafkaRelease): Promise<StartedCluster> {
  const installation = await (release === undefined ? installKafka() : installRelease(release));
  const data = await mkdtemp(join(tmpdir(), 'moldau-client-test-kafka-'));
  const removeData = (): Promise<void> => rm(data, { recursive: true, force: true });
  let kafka: KafkaProcess | ZookeeperKafka;
  try {
    kafka = await (release?.metadata === 'zookeeper'
      ? ZookeeperKafka.start(installation, data, KAFKA_TEST_CONFIGS)
      : KafkaProcess.start(installation, data, KAFKA_TEST_CONFIGS));
  } catch (error) {
    await removeData();
    throw error;
  }
  const stop = async (): Promise<void> => {
    await kafka.stop('SIGKILL');
    await removeData();
  };
  const name = release === undefined ? 'kafka' : `kafka ${release.version}`;
  return { kind: 'kafka', name, bootstrap: kafka.bootstrap, stop };
}

/** Wraps a Kafka cluster that is already running. */
export function runningKafka(bootstrap: string): StartedCluster {
  return { kind: 'kafka', name: 'kafka', bootstrap, stop: async () => {} };
}
