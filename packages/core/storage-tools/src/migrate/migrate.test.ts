// Tier: ci, because it needs PostgreSQL and S3.
// Migrates from a data directory to a cluster and back, in simulation and once with real services.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { buildEndTransactionBatch } from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SimulatedClock, SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { testBucket } from '@moldau/runtime/test-support';
import { openPostgres } from '@moldau/broker/postgres';
import type { MetadataImage } from '@moldau/broker/metadata';
import {
  type Cluster,
  findTopicKey,
  openCluster,
  ScramMechanism,
  storeTopicKey,
} from '@moldau/broker/test-support/internals';
import { Partition, type Storage } from '@moldau/broker/local-storage';
import { getTopicConfig } from '@moldau/broker/config';
import { silentLogger } from '@moldau/broker/logger';
import { testDatabase } from '@moldau/broker/test-support/database';
import { runAdopt as adoptKafka } from '../../test-support/adoptions.ts';
import { KafkaLogDirBuilder, batchAt } from '../../test-support/kafka-log-dir.ts';
import {
  SimulatedClusterStorage,
  summarizeStorage,
  defaultConfig,
  localStorageOpener,
} from '../../test-support/migrations.ts';
import { openClusterEndpoint } from './cluster-endpoint.ts';
import {
  migrate,
  type MigrateOptions,
  type MigrateProgress,
  type MigrateReport,
  type MigrationEndpoint,
} from './migrate.ts';

const SOURCE = '/moldau/data';

/**
 * Creates a data directory with offset gaps, several epochs, an advanced start offset, and aborted and open
 * transactions.
 */
async function createRichSource(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  const kafka = new KafkaLogDirBuilder(disk);
  const producer = { producerId: 40, producerEpoch: 3, baseSequence: 0, transactional: true };
  kafka.topic('orders', { partitions: 3, configs: { 'retention.ms': '5000' } });
  kafka.segment('orders-0', 0, [batchAt(0, 5), batchAt(5, 5)]);
  kafka.segment('orders-0', 10, [batchAt(10, 3, { leaderEpoch: 3 }), batchAt(13, 1, { leaderEpoch: 4 })], 14);
  kafka.startOffsets.set('orders-0', 7);
  kafka.segment(
    'orders-1',
    0,
    [
      batchAt(0, 4, producer),
      buildEndTransactionBatch({
        type: 'abort',
        ...producer,
        coordinatorEpoch: 1,
        timestamp: 1,
        baseOffset: 4,
        leaderEpoch: 0,
      }),
      batchAt(5, 2, { ...producer, baseSequence: 4 }),
    ],
    7,
  );
  kafka.topic('table', { configs: { 'cleanup.policy': 'compact' } });
  kafka.segment('table-0', 0, [batchAt(3, 1), batchAt(8, 2)]);
  kafka.segment('table-0', 20, [batchAt(25, 1, { leaderEpoch: 2 })], 26);
  kafka.cleanedTo.set('table-0', 20);
  kafka.nextProducerId(5000);
  await kafka.write();
  await adoptKafka(disk);
  return disk;
}

interface CrashingTarget {
  open(clock: Clock): () => Promise<MigrationEndpoint>;
  crash(): void;
}

const TARGETS: Readonly<Record<string, (scheduler: SimulatedScheduler) => CrashingTarget>> = {
  directory(scheduler) {
    let disk = new SimulatedDisk({ scheduler });
    return {
      open: (clock) => localStorageOpener(scheduler, disk, '/target', clock),
      crash() {
        disk.powerCut();
        disk = disk.restart();
      },
    };
  },
  cluster(scheduler) {
    const cluster = new SimulatedClusterStorage(scheduler);
    return { open: () => cluster.open, crash: () => cluster.crash() };
  },
};

describe('migrating', () => {
  it('copies topics and all their state to a cluster and back', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await createRichSource();
    const directory = localStorageOpener(scheduler, disk, SOURCE);
    await scheduler.run(setUp(directory));
    const before = await scheduler.run(summarizeStorage(directory));
    assert.deepEqual(before.logs['orders-1'], {
      ...before.logs['orders-1'],
      aborted: [{ producerId: 40, firstOffset: 0, lastOffset: 4, lastStableOffset: 5 }],
      lastStableOffset: 5,
      producers: ['40 3 5 5'],
    });

    const cluster = new SimulatedClusterStorage(scheduler);
    const report = await scheduler.run(runMigration({ from: directory, to: cluster.open }, scheduler));
    assert.deepEqual(
      report.partitions.map(({ topic, partition, startOffset, endOffset }) => [
        topic,
        partition,
        startOffset,
        endOffset,
      ]),
      [
        ['orders', 0, 7, 14],
        ['orders', 1, 0, 7],
        ['orders', 2, 0, 0],
        ['table', 0, 0, 26],
      ],
    );
    assert.deepEqual(await scheduler.run(summarizeStorage(cluster.open)), before);

    const back = localStorageOpener(scheduler, disk, '/back');
    await scheduler.run(runMigration({ from: cluster.open, to: back }, scheduler));
    assert.deepEqual(await scheduler.run(summarizeStorage(back)), before);
    assert.deepEqual(await scheduler.run(summarizeStorage(directory)), before, 'the source is unchanged');
  });

  it("encrypts the key of a topic with each target's own secrets key", async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await createRichSource();
    const stages = [
      localStorageOpener(scheduler, disk, SOURCE),
      new SimulatedClusterStorage(scheduler).open,
      localStorageOpener(scheduler, disk, '/back'),
    ] as const;
    await scheduler.run(setUp(stages[0]));
    const source = await scheduler.run(stages[0]());
    await scheduler.run(storeTopicKey(source, 'table', Buffer.from('key'), undefined).then(source.close));
    for (const [from, to] of [stages, [stages[1], stages[2]]] as const) {
      await scheduler.run(runMigration({ from, to }, scheduler));
      const target = await scheduler.run(to());
      assert.equal(String(await scheduler.run(findTopicKey(target, 'table'))), 'key');
      await scheduler.run(target.close());
    }
  });

  it('copies a partition whose records have been deleted up to any offset, including all', async () => {
    for (let startOffset = 8; startOffset <= 14; startOffset++) {
      const scheduler = SimulatedScheduler.fromSeed(startOffset);
      const disk = await createRichSource();
      const directory = localStorageOpener(scheduler, disk, SOURCE);
      await scheduler.run(withPartition(directory, 'orders', ({ log }) => log.deleteBefore(startOffset)));
      const cluster = new SimulatedClusterStorage(scheduler);
      await scheduler.run(runMigration({ from: directory, to: cluster.open }, scheduler));
      await scheduler.run(withPartition(cluster.open, 'table', ({ log }) => log.deleteBefore(26)));
      const back = localStorageOpener(scheduler, disk, '/back');
      await scheduler.run(runMigration({ from: cluster.open, to: back }, scheduler));
      const { logs } = await scheduler.run(summarizeStorage(back));
      const bounds = (name: string) => [logs[name]!.digest.startOffset, logs[name]!.digest.endOffset];
      assert.deepEqual([...bounds('orders-0'), ...bounds('table-0')], [startOffset, 14, 26, 26]);
    }
  });

  for (const [targetKind, makeTarget] of Object.entries(TARGETS))
    it(`resumes after a crash at any point, into a ${targetKind}`, async () => {
      let interrupted = 0;
      for (let seed = 0; seed < 8; seed++) {
        const scheduler = SimulatedScheduler.fromSeed(seed);
        let disk = await createRichSource();
        const target = makeTarget(scheduler);
        const before = await scheduler.run(summarizeStorage(localStorageOpener(scheduler, disk, SOURCE)));
        for (let attempt = 1; ; attempt++) {
          const clock = scheduler.clock.forProcess();
          const from = localStorageOpener(scheduler, disk, SOURCE, clock);
          // If the crash came after the last commit, the next attempt finds a complete target.
          const migrated = runMigration({ from, to: target.open(clock) }, scheduler).catch((error: Error) => {
            assert.match(error.message, /has already been migrated/);
            return true;
          });
          await scheduler.runFor(scheduler.random.integer(10 * attempt));
          if ((await Promise.race([migrated, Promise.resolve()])) !== undefined) break;
          interrupted += 1;
          clock.kill();
          disk.processCrash();
          disk = disk.restart();
          target.crash();
        }
        const after = await scheduler.run(summarizeStorage(target.open(scheduler.clock)));
        assert.deepEqual(after, before, `seed ${seed}`);
      }
      assert.ok(interrupted > 12, `${interrupted} interruptions`);
    });

  it('blocks startup on an unfinished target and rejects a target with other data', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await createRichSource();
    const from = localStorageOpener(scheduler, disk, SOURCE);
    const to = localStorageOpener(scheduler, disk, '/target');
    const onProgress = (): never => {
      throw new Error('interrupted');
    };
    await assert.rejects(scheduler.run(runMigration({ from, to }, scheduler, { onProgress })), /interrupted/);
    await assert.rejects(scheduler.run(startWith(to)), {
      code: 'MIGRATION_INCOMPLETE',
      message: /moldau migrate/,
    });

    const other = localStorageOpener(scheduler, new SimulatedDisk(), SOURCE);
    await assert.rejects(scheduler.run(runMigration({ from: other, to }, scheduler)), {
      code: 'INVALID_SOURCE',
      message: /nothing to migrate/,
    });
    await scheduler.run(startWith(other));
    await assert.rejects(scheduler.run(runMigration({ from: other, to }, scheduler)), {
      code: 'INVALID_TARGET',
      message: /topic orders differs/,
    });
    await assert.rejects(scheduler.run(runMigration({ from, to: other }, scheduler)), {
      code: 'INVALID_TARGET',
      message: /The target contains another cluster/,
    });

    await scheduler.run(runMigration({ from, to }, scheduler));
    await assert.rejects(scheduler.run(runMigration({ from, to }, scheduler)), {
      message: /already been migrated/,
    });
    const image = await scheduler.run(startWith(to));
    const orders = image.topics.get('orders')!;
    assert.deepEqual(orders.partitions[0], { leader: 0, leaderEpoch: 6, replicas: [0], isr: [0] });
  });

  it('picks up changes to the source after an interruption, and detects a different source', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await createRichSource();
    const from = localStorageOpener(scheduler, disk, SOURCE);
    const cluster = new SimulatedClusterStorage(scheduler);
    const onProgress = ({ step }: MigrateProgress): void => {
      if (step === 'compared') throw new Error('interrupted');
    };
    await assert.rejects(
      scheduler.run(runMigration({ from, to: cluster.open }, scheduler, { onProgress })),
      /interrupted/,
    );
    const sameNames = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(sameNames);
    kafka.topic('orders', { partitions: 3 });
    kafka.segment('orders-0', 0, [batchAt(0, 14, { leaderEpoch: 4 })], 14);
    kafka.topic('table');
    await kafka.write();
    await adoptKafka(sameNames);
    const other = localStorageOpener(scheduler, sameNames, SOURCE);
    await assert.rejects(scheduler.run(runMigration({ from: other, to: cluster.open }, scheduler)), {
      code: 'VERIFICATION_FAILED',
      message: /-\d differs between the target .* empty the target/,
    });

    await scheduler.run(startWith(from));
    await scheduler.run(append(from, 'orders'));
    await scheduler.run(runMigration({ from, to: cluster.open }, scheduler));
    const [source, target] = [
      await scheduler.run(summarizeStorage(from)),
      await scheduler.run(summarizeStorage(cluster.open)),
    ];
    assert.deepEqual(target, source);
    assert.equal(source.logs['orders-0']!.digest.endOffset, 15);
  });
});

const [database, bucket] = [await testDatabase('migrate'), await testBucket('migrate')];
after(() => Promise.all([database.drop(), bucket.drop()]));

it(
  'works with real services once their brokers have stopped',
  { skip: database.missing || bucket.missing },
  async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const clock = new NodeClock({ keepAlive: true });
    const random = new NodeRandom();
    const onFatal = (reason: Error): void => assert.fail(reason);
    const disk = await createRichSource();
    const directory = localStorageOpener(scheduler, disk, SOURCE, clock);
    const back = localStorageOpener(scheduler, disk, '/back', clock);
    const common = { clock, random, logger: silentLogger(), onFatal };
    const cluster = (): Promise<MigrationEndpoint> =>
      openClusterEndpoint({ ...common, ...bucket.options, postgres: database.url });
    const config = defaultConfig();
    const before = await summarizeStorage(directory);
    const tables = await openPostgres({ url: database.url, clock });
    const start = (): Promise<Cluster> =>
      openCluster({
        ...common,
        database: tables,
        disk,
        directory: '/m',
        config,
        leaseMs: 60_000,
        brokers: 1,
      });
    const onProgress = (): never => {
      throw new Error('interrupted');
    };
    await assert.rejects(migrate({ from: directory, to: cluster, config, clock, onProgress }), /interrupted/);
    await assert.rejects(start(), { code: 'MIGRATION_INCOMPLETE' });
    await migrate({ from: directory, to: cluster, config, clock });
    assert.deepEqual(await summarizeStorage(cluster), before);
    const elsewhere = { ...bucket.options, bucket: `${bucket.options.bucket}/elsewhere` };
    await assert.rejects(openClusterEndpoint({ ...common, ...elsewhere, postgres: database.url }), {
      code: 'NON_RETRIABLE',
      message: /are not in s3:.*elsewhere/,
    });

    const process = await start();
    await assert.rejects(migrate({ from: cluster, to: back, config, clock }), {
      code: 'IN_USE',
      message: /broker 0 runs on/,
    });
    await process.leave();
    await process.close();
    await tables.close();

    await migrate({ from: cluster, to: back, config, clock });
    assert.deepEqual(await summarizeStorage(back), before);
  },
);

/** Appends one record to partition 0. */
function append(open: () => Promise<MigrationEndpoint>, topic: string): Promise<void> {
  return withPartition(open, topic, (partition, leaderEpoch) => {
    partition.appendFromCoordinator(batchAt(0, 1), leaderEpoch, () => {});
    return partition.drain();
  });
}

/** Opens partition 0 as its leader. */
async function withPartition(
  open: () => Promise<MigrationEndpoint>,
  topic: string,
  change: (partition: Partition, leaderEpoch: number) => Promise<unknown>,
): Promise<void> {
  const { logs, metadata, close } = await open();
  const { id, partitions } = metadata.image.topics.get(topic)!;
  const { leaderEpoch } = partitions[0]!;
  const partitionId = { topic, topicId: id, partition: 0 };
  const config = getTopicConfig(metadata.image, defaultConfig(), topic);
  const partition = new Partition(partitionId, config, new SimulatedClock());
  partition.attach(await logs.open(partitionId, config.log, partition, leaderEpoch));
  await change(partition, leaderEpoch);
  await close();
}

/** Does what a broker does with the storage at startup. */
async function startWith(open: () => Promise<MigrationEndpoint>): Promise<MetadataImage> {
  const storage = (await open()) as Storage;
  try {
    await storage.join([{ id: 0, host: 'localhost', port: 9092, rack: null }]);
    return storage.metadata.image;
  } finally {
    await storage.close();
  }
}

function runMigration(
  endpoints: Pick<MigrateOptions, 'from' | 'to'>,
  scheduler: SimulatedScheduler,
  overrides: Partial<MigrateOptions> = {},
): Promise<MigrateReport> {
  return migrate({ config: defaultConfig(), clock: scheduler.clock, ...endpoints, ...overrides });
}

/** Adds configs, a quota, an ACL and a SCRAM user. */
async function setUp(open: () => Promise<MigrationEndpoint>): Promise<void> {
  const endpoint = await open();
  const acl = {
    resourceType: 2,
    resourceName: 'orders',
    patternType: 3,
    principal: 'User:a',
    host: '*',
    operation: 3,
    permissionType: 3,
  };
  const user = {
    user: 'a',
    mechanism: ScramMechanism.SCRAM_SHA_256,
    iterations: 4096,
    salt: 'AA==',
    storedKey: 'AA==',
    serverKey: 'AA==',
  };
  await endpoint.metadata.propose(() => ({
    changes: [
      { kind: 'configs-changed', resource: 'broker', name: '', configs: { 'log.retention.ms': '9000000' } },
      {
        kind: 'configs-changed',
        resource: 'group',
        name: 'g',
        configs: { 'consumer.session.timeout.ms': '50000' },
      },
      { kind: 'client-quotas-changed', entity: { user: 'a' }, values: { producer_byte_rate: 1e6 } },
      { kind: 'acls-changed', added: [acl], removed: [] },
      {
        kind: 'scram-credentials-changed',
        added: [user],
        removed: [],
        startupUsers: ['removed'],
      },
      { kind: 'static-passwords-overridden', overrides: [['removed', 'removed']] },
    ],
    response: undefined,
  }));
  await endpoint.close();
}
