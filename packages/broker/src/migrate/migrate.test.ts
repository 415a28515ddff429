// Migrates from a data directory to a cluster and back, in simulation and once with real services.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { buildEndTransactionBatch } from '@moldau/protocol/records/control-record.ts';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';
import { testBucket } from '@moldau/runtime/testing/test-bucket.ts';
import { openPostgres } from '../database/postgres-database.ts';
import type { MetadataImage } from '../image/image.ts';
import { ScramMechanism } from '../image/scram-credential.ts';
import type { Cluster } from '../metadata/postgres/cluster.ts';
import { openCluster } from '../metadata/postgres/open-cluster.ts';
import { Partition } from '../partition/partition.ts';
import { topicConfigOf } from '../settings/topic-config.ts';
import type { Storage } from '../storage.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { testDatabase } from '../testing/test-database.ts';
import { run as adoptKafka } from '../testing/adoptions.ts';
import { KafkaFolder, batchAt } from '../testing/kafka-folder.ts';
import { SimulatedCluster, contentOf, defaultSettings, folderPlace } from '../testing/migrations.ts';
import { openClusterPlace } from './cluster-place.ts';
import {
  migrate,
  type MigrateOptions,
  type MigrateProgress,
  type MigrateReport,
  type Place,
} from './migrate.ts';

const SOURCE = '/moldau/data';

/**
 * Creates a data directory with offset gaps, several epochs, an advanced start offset, and aborted and open
 * transactions.
 */
async function folderWithEverything(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  const kafka = new KafkaFolder(disk);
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
  open(clock: Clock): () => Promise<Place>;
  crash(): void;
}

const TARGETS: Readonly<Record<string, (scheduler: SimulatedScheduler) => CrashingTarget>> = { directory(scheduler) {
    let disk = new SimulatedDisk({ scheduler });
    return {
      open: (clock) => folderPlace(scheduler, disk, '/target', clock),
      crash() {
        disk.powerCut();
        disk = disk.restart();
      },
    };
  },
  cluster(scheduler) {
    const cluster = new SimulatedCluster(scheduler);
    return { open: () => cluster.open, crash: () => cluster.crash() };
  },
};

describe('migrating', () => {
  it('copies topics and all their state to a cluster and back', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await folderWithEverything();
    const folder = folderPlace(scheduler, disk, SOURCE);
    await scheduler.run(setUp(folder));
    const before = await scheduler.run(contentOf(folder));
    assert.deepEqual(before.logs['orders-1'], {
      ...before.logs['orders-1'],
      aborted: [{ producerId: 40, firstOffset: 0, lastOffset: 4, lastStableOffset: 5 }],
      stable: 5,
      producers: ['40 3 5 5'],
    });

    const cluster = new SimulatedCluster(scheduler);
    const report = await scheduler.run(go({ from: folder, to: cluster.open }, scheduler));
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
    assert.deepEqual(await scheduler.run(contentOf(cluster.open)), before);

    const back = folderPlace(scheduler, disk, '/back');
    await scheduler.run(go({ from: cluster.open, to: back }, scheduler));
    assert.deepEqual(await scheduler.run(contentOf(back)), before);
    assert.deepEqual(await scheduler.run(contentOf(folder)), before, 'the source is unchanged');
  });

  for (const [what, makeTarget] of Object.entries(TARGETS))
    it(`resumes after a crash at any point, into a ${what}`, async () => {
      let interrupted = 0;
      for (let seed = 0; seed < 8; seed++) {
        const scheduler = SimulatedScheduler.fromSeed(seed);
        let disk = await folderWithEverything();
        const target = makeTarget(scheduler);
        const before = await scheduler.run(contentOf(folderPlace(scheduler, disk, SOURCE)));
        for (let attempt = 1; ; attempt++) {
          const clock = scheduler.clock.forProcess();
          const from = folderPlace(scheduler, disk, SOURCE, clock);
          const migrated = go({ from, to: target.open(clock) }, scheduler);
          await scheduler.runFor(scheduler.random.integer(10 * attempt));
          if ((await Promise.race([migrated, Promise.resolve()])) !== undefined) break;
          interrupted += 1;
          clock.kill();
          disk.processCrash();
          disk = disk.restart();
          target.crash();
        }
        const after = await scheduler.run(contentOf(target.open(scheduler.clock)));
        assert.deepEqual(after, before, `seed ${seed}`);
      }
      assert.ok(interrupted > 12, `${interrupted} interruptions`);
    });

  it('blocks startup on an unfinished target and rejects a target with other data', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await folderWithEverything();
    const from = folderPlace(scheduler, disk, SOURCE);
    const to = folderPlace(scheduler, disk, '/target');
    const onProgress = (): never => {
      throw new Error('interrupted');
    };
    await assert.rejects(scheduler.run(go({ from, to }, scheduler, { onProgress })), /interrupted/);
    await assert.rejects(scheduler.run(startWith(to)), { code: 'UNFINISHED', message: /moldau migrate/ });

    const other = folderPlace(scheduler, new SimulatedDisk(), SOURCE);
    await assert.rejects(scheduler.run(go({ from: other, to }, scheduler)), {
      code: 'SOURCE',
      message: /nothing to migrate/,
    });
    await scheduler.run(startWith(other));
    await assert.rejects(scheduler.run(go({ from: other, to }, scheduler)), {
      code: 'TARGET',
      message: /topic orders differs/,
    });
    await assert.rejects(scheduler.run(go({ from, to: other }, scheduler)), {
      code: 'TARGET',
      message: /The target contains another cluster/,
    });

    await scheduler.run(go({ from, to }, scheduler));
    await assert.rejects(scheduler.run(go({ from, to }, scheduler)), { message: /already been migrated/ });
    const image = await scheduler.run(startWith(to));
    const orders = image.topics.get('orders')!;
    assert.deepEqual(orders.partitions[0], { leader: 0, leaderEpoch: 6, replicas: [0], isr: [0] });
  });

  it('picks up changes to the source after an interruption, and detects a different source', async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const disk = await folderWithEverything();
    const from = folderPlace(scheduler, disk, SOURCE);
    const cluster = new SimulatedCluster(scheduler);
    const onProgress = ({ step }: MigrateProgress): void => {
      if (step === 'compared') throw new Error('interrupted');
    };
    await assert.rejects(
      scheduler.run(go({ from, to: cluster.open }, scheduler, { onProgress })),
      /interrupted/,
    );
    const sameNames = new SimulatedDisk();
    const kafka = new KafkaFolder(sameNames);
    kafka.topic('orders', { partitions: 3 });
    kafka.segment('orders-0', 0, [batchAt(0, 14, { leaderEpoch: 4 })], 14);
    kafka.topic('table');
    await kafka.write();
    await adoptKafka(sameNames);
    const other = folderPlace(scheduler, sameNames, SOURCE);
    await assert.rejects(scheduler.run(go({ from: other, to: cluster.open }, scheduler)), {
      code: 'DIFFERENT',
      message: /-\d differs between the target .* empty the target/,
    });

    await scheduler.run(startWith(from));
    await scheduler.run(append(from, 'orders'));
    await scheduler.run(go({ from, to: cluster.open }, scheduler));
    const [source, target] = [
      await scheduler.run(contentOf(from)),
      await scheduler.run(contentOf(cluster.open)),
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
    const clock = new NodeClock({ holdsProcess: true });
    const random = new NodeRandom();
    const onFatal = (reason: Error): void => assert.fail(reason);
    const disk = await folderWithEverything();
    const folder = folderPlace(scheduler, disk, SOURCE, clock);
    const back = folderPlace(scheduler, disk, '/back', clock);
    const common = { clock, random, logger: silentLogger(), onFatal };
    const cluster = (): Promise<Place> =>
      openClusterPlace({ ...common, ...bucket.options, postgres: database.url });
    const settings = defaultSettings();
    const before = await contentOf(folder);
    const tables = await openPostgres({ url: database.url, clock });
    const start = (): Promise<Cluster> =>
      openCluster({ ...common, database: tables, disk, folder: '/m', settings, leaseMs: 60_000, brokers: 1 });
    const onProgress = (): never => {
      throw new Error('interrupted');
    };
    await assert.rejects(migrate({ from: folder, to: cluster, settings, clock, onProgress }), /interrupted/);
    await assert.rejects(start(), { code: 'UNFINISHED' });
    await migrate({ from: folder, to: cluster, settings, clock });
    assert.deepEqual(await contentOf(cluster), before);
    const elsewhere = { ...bucket.options, bucket: `${bucket.options.bucket}/elsewhere` };
    await assert.rejects(openClusterPlace({ ...common, ...elsewhere, postgres: database.url }), {
      code: 'REFUSED',
      message: /are not in s3:.*elsewhere/,
    });

    const process = await start();
    await assert.rejects(migrate({ from: cluster, to: back, settings, clock }), {
      code: 'IN_USE',
      message: /broker 0 runs on/,
    });
    await process.leave();
    await process.close();
    await tables.close();

    await migrate({ from: cluster, to: back, settings, clock });
    assert.deepEqual(await contentOf(back), before);
  },
);

/** Appends one record to partition 0. */
async function append(open: () => Promise<Place>, topic: string): Promise<void> {
  const { logs, metadata, close } = await open();
  const { id, partitions } = metadata.image.topics.get(topic)!;
  const { leaderEpoch } = partitions[0]!;
  const partitionId = { topic, topicId: id, partition: 0 };
  const config = topicConfigOf(metadata.image, defaultSettings(), topic);
  const partition = new Partition(partitionId, config, new SimulatedClock());
  partition.observer.attach(await logs.open(partitionId, config.log, partition.observer, leaderEpoch));
  partition.appendOwn(batchAt(0, 1), leaderEpoch, () => {});
  await partition.settled();
  await close();
}

/** Does what a broker does with the storage at startup. */
async function startWith(open: () => Promise<Place>): Promise<MetadataImage> {
  const storage = (await open()) as Storage;
  try {
    await storage.join([{ id: 0, host: 'localhost', port: 9092, rack: null }]);
    return storage.metadata.image;
  } finally {
    await storage.close();
  }
}

function go(
  places: Pick<MigrateOptions, 'from' | 'to'>,
  scheduler: SimulatedScheduler,
  more: Partial<MigrateOptions> = {},
): Promise<MigrateReport> {
  return migrate({ settings: defaultSettings(), clock: scheduler.clock, ...places, ...more });
}

/** Adds configs, a quota, an ACL and a SCRAM user. */
async function setUp(open: () => Promise<Place>): Promise<void> {
  const place = await open();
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
  await place.metadata.propose(() => ({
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
      { kind: 'scram-credentials-changed', added: [user], removed: [] },
    ],
    answer: undefined,
  }));
  await place.close();
}
