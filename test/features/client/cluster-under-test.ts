// Provides the cluster for a client integration test. If MOLDAU_TEST_BROKERS (`host:port,...`) and
// MOLDAU_TEST_KIND (`moldau` or `kafka`) are set, it uses that running cluster. Otherwise it starts Moldau in
// the test process.
//
// So each file can run standalone (`node --test test/features/client/AREA/NAME.integration.ts`), and
// `main.ts` can run all files against both Moldau and Kafka.
//
// Invariants: tests share a cluster and run concurrently. Every resource that a test creates is named with
// `uniqueName`, and no test counts all topics or groups.
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after } from 'node:test';
import { startBrokers, type RunningBrokers } from '@moldau/broker';
import { parseBrokerConfig } from '@moldau/broker/config';
import { createLogger } from '@moldau/broker/logger';
import { connect, type Kafka } from '@moldau/client';
import { NodeClock, NodeNetwork, NodeRandom } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { TEST_CONFIGS } from './test-configs.ts';

export interface ClusterUnderTest {
  readonly kind: 'moldau' | 'kafka';
  /** The bootstrap servers, as `host:port`. */
  readonly brokers: string[];
  /** Returns a topic, group or transactional ID name that is unique across runs on this cluster. */
  uniqueName(prefix: string): string;
  /** Returns the client, and closes it before the brokers stop. The last client is closed first. */
  use<T extends AsyncDisposable>(client: T): T;
  /** Closes the clients, and stops the brokers if they were started here. Idempotent. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Use several brokers, so that the client has to find leaders and coordinators. */
const BROKERS = 3;

/** Returns the cluster from the environment, or starts three brokers in a temporary directory. */
export async function clusterUnderTest(): Promise<ClusterUnderTest> {
  await using setUp = new AsyncDisposableStack();
  const bootstrap = process.env['MOLDAU_TEST_BROKERS'];
  if (bootstrap !== undefined && bootstrap !== '') {
    const kind = process.env['MOLDAU_TEST_KIND'] ?? 'moldau';
    if (kind !== 'moldau' && kind !== 'kafka')
      throw new Error(`MOLDAU_TEST_KIND must be moldau or kafka, not ${kind}`);
    return createClusterUnderTest(kind, bootstrap.split(','), setUp.move());
  }
  const { path } = setUp.use(await mkdtempDisposable(join(tmpdir(), 'moldau-client-test-')));
  const running = await startInProcessBrokers(path);
  setUp.defer(() => running.stop());
  const brokers = running.addresses.map(({ host, port }) => `${host}:${port}`);
  return createClusterUnderTest('moldau', brokers, setUp.move());
}

/** Returns the cluster that all tests of the file share. It is closed after the last one. */
export async function clusterForFile(): Promise<ClusterUnderTest> {
  const cluster = await clusterUnderTest();
  after(() => cluster.close());
  return cluster;
}

/** A record timestamp from an hour ago. Retention can delete a record with a fixed date during a test. */
export const RECENT = Date.now() - 3_600_000;

/** Returns a function that creates a topic with a unique name, and resolves to that name. */
export function topicCreator(cluster: ClusterUnderTest, admin: Kafka['admin'], prefix: string) {
  return async (partitions = 1, configs: Record<string, string> = {}): Promise<string> => {
    const topic = cluster.uniqueName(prefix);
    await admin.topics.create({ topic, partitions, configs });
    return topic;
  };
}

/** Creates a topic with one partition and these values. Resolves to its name. */
export async function createFilledTopic(
  cluster: ClusterUnderTest,
  values: readonly string[],
): Promise<string> {
  const topic = cluster.uniqueName('filled');
  await using kafka = connect({ brokers: cluster.brokers });
  await kafka.admin.topics.create({ topic, partitions: 1 });
  await kafka.producer().sendMany(
    topic,
    values.map((value) => ({ value })),
  );
  return topic;
}

/** Returns the values "0", "1" and so on. */
export const numberedValues = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

function startInProcessBrokers(directory: string): Promise<RunningBrokers> {
  const { config, errors } = parseBrokerConfig('', TEST_CONFIGS);
  if (errors.length > 0) throw new Error(errors.join('; '));
  const clock = new NodeClock();
  return startBrokers({
    runtime: {
      clock,
      random: new NodeRandom(),
      disk: new NodeDisk(),
      network: new NodeNetwork(),
    },
    dir: directory,
    listen: { host: '127.0.0.1', port: 0 },
    brokers: BROKERS,
    // This suite tests the client. test/robustness/crash covers durability.
    durability: 'os',
    config,
    logger: createLogger('error', false, clock),
    onFatal(reason) {
      throw reason;
    },
  });
}

function createClusterUnderTest(
  kind: 'moldau' | 'kafka',
  brokers: string[],
  cleanup: AsyncDisposableStack,
): ClusterUnderTest {
  const run = `${Date.now().toString(36)}-${process.pid.toString(36)}`;
  let names = 0;
  let stopped: Promise<void> | undefined;
  const close = (): Promise<void> => (stopped ??= cleanup.disposeAsync());
  return {
    kind,
    brokers,
    uniqueName: (prefix) => `${prefix}-${run}-${(names++).toString(36)}`,
    use: (client) => cleanup.use(client),
    close,
    [Symbol.asyncDispose]: close,
  };
}
