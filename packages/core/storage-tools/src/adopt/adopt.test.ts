// Adoption on a simulated disk.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { buildBatch, buildEndTransactionBatch } from '@moldau/protocol/records';
import { writeMetadataRecord } from '@moldau/protocol/records/metadata';
import { newConfigRecord } from '@moldau/protocol/messages/metadata/config-record';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { openDataDirectory, DataDirectoryError } from '@moldau/broker/local-storage';
import {
  encodeProducerSnapshot,
  openLocalLogStore,
  ProducerStateManager,
} from '@moldau/broker/test-support/internals';
import { RecordingObserver, TEST_CONFIG } from '@moldau/broker/test-support/storage';
import {
  CLUSTER_ID,
  KAFKA_LOG_DIR,
  KafkaLogDirBuilder,
  batchAt,
  testTopicId,
} from '../../test-support/kafka-log-dir.ts';
import {
  DATA,
  runAdopt,
  assertAdoptRejected,
  readAdoptedImage,
  withLog,
  readAdoptedBatches,
  readBatchRanges,
} from '../../test-support/adoptions.ts';

describe('adopt', () => {
  it('preserves offsets, IDs, configs and epochs, and accepts further appends', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders', { partitions: 2, configs: { 'retention.ms': '-1', 'min.insync.replicas': '2' } });
    kafka.segment('orders-0', 0, [batchAt(0, 5), batchAt(5, 5)]);
    kafka.segment('orders-0', 10, [batchAt(10, 3, { leaderEpoch: 7 })], 13);
    kafka.file('orders-0/leader-epoch-checkpoint', '0\n2\n0 0\n7 10\n');
    kafka.startOffsets.set('orders-0', 7);
    kafka.segment('orders-1', 0, [], 0);
    kafka.file('cleaner-offset-checkpoint', '');
    kafka.nextProducerId(5000);
    await kafka.write();

    const report = await runAdopt(disk);
    assert.deepEqual(report.topics, [
      { name: 'orders', partitions: 2, offsets: 6, bytes: report.topics[0]!.bytes },
    ]);
    assert.match(report.notices.join('\n'), /min.insync.replicas=2 is skipped/);

    const image = await readAdoptedImage(disk);
    assert.equal(image.clusterId, CLUSTER_ID);
    assert.equal(image.nextProducerId, 5000);
    assert.equal(image.topics.get('orders')?.id, testTopicId('orders'));
    assert.deepEqual([...image.topicConfigs.get('orders')!], [['retention.ms', '-1']]);
    assert.deepEqual(
      image.topics.get('orders')?.partitions.map((partition) => partition.leaderEpoch),
      [8, 5],
      'higher than any epoch that Kafka used',
    );
    await withLog(disk, 'orders', 0, async (log) => {
      assert.deepEqual([log.startOffset, log.endOffset, log.latestEpoch], [7, 13, 7]);
      assert.deepEqual(await readBatchRanges(log), ['5-9', '10-12']);
      assert.deepEqual(log.endOffsetForEpoch(0), { epoch: 0, endOffset: 10 });
      const bytes = batchAt(13, 2, { leaderEpoch: 8 });
      log.append([{ bytes, baseOffset: 13, lastOffset: 14, leaderEpoch: 8, maxTimestamp: 1014 }]);
    });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders', 0), ['5-9', '10-12', '13-14']);
    assert.deepEqual(await readAdoptedBatches(disk, 'orders', 1), []);
  });

  it('keeps the records that the default retention would delete, unless their topic has its own', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    const { clock } = SimulatedScheduler.fromSeed(1);
    const batchOfAge = (offset: number, days: number) =>
      buildBatch({
        baseOffset: offset,
        leaderEpoch: 0,
        records: [{ timestamp: Math.floor(clock.now()) - days * 86_400_000, value: null }],
      });
    const topics = { old: {}, chosen: { 'retention.ms': '5' }, table: { 'cleanup.policy': 'compact' } };
    for (const [name, configs] of Object.entries(topics)) {
      kafka.topic(name, { configs });
      kafka.segment(`${name}-0`, 0, [batchOfAge(0, 30)]);
      kafka.segment(`${name}-0`, 1, [batchOfAge(1, 1)], 2);
    }
    // Kafka's default keeps a segment until its newest record has expired.
    kafka.topic('usual');
    kafka.segment('usual-0', 0, [batchOfAge(0, 13), batchOfAge(1, 6)], 2);
    await kafka.write();

    const { notices } = await runAdopt(disk, { clock });
    const { topicConfigs } = await readAdoptedImage(disk);
    assert.deepEqual(
      ['old', 'chosen', 'table', 'usual'].map((name) => topicConfigs.get(name)?.get('retention.ms')),
      ['-1', '5', undefined, undefined],
    );
    assert.match(notices.join('\n'), /^old gets retention\.ms=-1/m);
  });

  it("supports timestamp lookups without Kafka's indexes", async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5), batchAt(5, 5)]);
    kafka.segment('orders-0', 10, [batchAt(10, 3)], 13);
    await kafka.write();
    await runAdopt(disk);
    await withLog(disk, 'orders', 0, async (log) => {
      assert.equal((await log.findByTimestamp(1007))?.baseOffset, 5);
      assert.equal((await log.findMaxTimestamp())?.baseOffset, 10);
    });
  });

  it("rebuilds aborted transactions if Kafka's index is missing", async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    const producer = { producerId: 40, producerEpoch: 0, baseSequence: 0, transactional: true };
    const abort = buildEndTransactionBatch({
      type: 'abort',
      coordinatorEpoch: 0,
      producerId: 40,
      producerEpoch: 0,
      timestamp: 1,
      baseOffset: 7,
      leaderEpoch: 0,
    });
    kafka.segment('orders-0', 0, [batchAt(0, 2), batchAt(2, 3, producer)]);
    const producers = new ProducerStateManager();
    producers.load(40, {
      epoch: 0,
      batches: [],
      lastSeenMs: 1,
      lastTimestamp: 1,
      coordinatorEpoch: 0,
      transactionFirstOffset: -1,
      client: 0,
    });
    kafka.file(`orders-0/${'9'.padStart(20, '0')}.snapshot`, encodeProducerSnapshot(producers)!);
    kafka.segment('orders-0', 5, [batchAt(5, 2), abort, batchAt(8, 1, { ...producer, producerId: 41 })], 9);
    await kafka.write();
    const report = await runAdopt(disk);
    assert.match(report.notices.join('\n'), /producer 41 has an open transaction from offset 8/);
    assert.equal(
      (await readAdoptedImage(disk)).nextProducerId,
      1000,
      'new producer IDs must not collide with those in the log',
    );
    await withLog(disk, 'orders', 0, async (log) => {
      assert.deepEqual(await log.abortedTransactions(0, 9), [
        { producerId: 40, firstOffset: 2, lastOffset: 7, lastStableOffset: 8 },
      ]);
    });
  });

  it('accepts offset gaps in compacted topics and rejects a missing segment in others', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('table', { configs: { 'cleanup.policy': 'compact' } });
    kafka.topic('orders');
    kafka.segment('table-0', 0, [batchAt(3, 1), batchAt(8, 2)]);
    kafka.segment('table-0', 20, [batchAt(25, 1)], 26);
    kafka.cleanedTo.set('table-0', 20);
    kafka.segment('orders-0', 0, [batchAt(0, 3)]);
    kafka.segment('orders-0', 10, [batchAt(10, 1)], 11);
    await kafka.write();
    await assertAdoptRejected(
      disk,
      'CORRUPT_SOURCE',
      /orders-0\/0{18}10\.log starts at offset 10, .* ends at 3/,
    );
    await runAdopt(disk, { allowGaps: true });
    assert.deepEqual(await readAdoptedBatches(disk, 'table'), ['3-3', '8-9', '25-25']);
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-2', '10-10']);
  });

  it('truncates a torn tail in the copy after an unclean shutdown', async () => {
    const torn = batchAt(10, 4).subarray(0, 70);
    for (const tail of [torn, new Uint8Array(300), Buffer.alloc(200, 0xab)]) {
      const disk = new SimulatedDisk();
      const kafka = new KafkaLogDirBuilder(disk);
      kafka.topic('orders');
      kafka.segment('orders-0', 0, [batchAt(0, 10), tail]);
      kafka.recoveryPoints.set('orders-0', 10);
      await kafka.write(false);
      const report = await runAdopt(disk);
      assert.match(report.notices.join('\n'), /truncated at byte \d+ of \d+ \(offset 10\)/);
      assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-9']);
    }
  });

  it('copies the valid batches of a torn sealed segment when linking', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 10), batchAt(10, 4).subarray(0, 70)]);
    kafka.segment('orders-0', 14, [batchAt(14, 5)]);
    kafka.recoveryPoints.set('orders-0', 10);
    await kafka.write(false);
    await runAdopt(disk, { link: true });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-9']);
  });

  it('rejects corruption below the recovery point, or anywhere after a clean shutdown', async () => {
    for (const clean of [true, false]) {
      const disk = new SimulatedDisk();
      const kafka = new KafkaLogDirBuilder(disk);
      kafka.topic('orders');
      const bad = Buffer.from(batchAt(5, 5));
      bad[70]! ^= 1;
      kafka.segment('orders-0', 0, [batchAt(0, 5), bad, batchAt(10, 1)], 11);
      await kafka.write(clean);
      await assertAdoptRejected(
        disk,
        'CORRUPT_SOURCE',
        /orders-0\/0{20}\.log is corrupt at byte \d+: batch checksum/,
      );
    }
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5)], 9);
    await kafka.write();
    await assertAdoptRejected(disk, 'CORRUPT_SOURCE', /ends at offset 5, but Kafka recorded 9/);
  });

  it('rejects legacy message formats and remote storage', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    // offset 0, size 14, CRC-32 of the rest, magic 0, no attributes, null key, null value.
    const old = Buffer.from('00000000000000000000000e00000000000000ffffffffffffffff'.slice(0, 52), 'hex');
    const { crc32 } = await import('node:zlib');
    old.writeUInt32BE(crc32(old.subarray(16)), 12);
    kafka.segment('orders-0', 0, [old], 1);
    await kafka.write();
    await assertAdoptRejected(
      disk,
      'UNSUPPORTED',
      /orders-0\/0{20}\.log has a batch in message format v0 or v1/,
    );

    const other = new SimulatedDisk();
    const remote = new KafkaLogDirBuilder(other);
    remote.topic('tiered', { configs: { 'remote.storage.enable': 'true' } });
    await remote.write();
    await assertAdoptRejected(other, 'UNSUPPORTED', /tiered has part of its records in remote storage/);
  });

  it('skips deleted, future and stray partitions and temporary files', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5)], 5);
    const hex = 'ab'.repeat(16);
    for (const state of ['delete', 'future', 'stray'])
      kafka.segment(`orders-0.${hex}-${state}`, 0, [batchAt(0, 9)]);
    kafka.file(`orders-0/${'0'.repeat(20)}.log.deleted`, 'x');
    kafka.file(`orders-0/${'0'.repeat(20)}.log.cleaned`, 'x');
    kafka.partitionDirectory('gone-0', testTopicId('gone'));
    kafka.segment('gone-0', 0, [batchAt(0, 1)]);
    kafka.topic('__share_group_state');
    kafka.record(Uint8Array.of(1, 10, 0));
    await kafka.write();
    const report = await runAdopt(disk);
    const notices = report.notices.join('\n');
    assert.deepEqual(
      report.topics.map((topic) => topic.name),
      ['orders'],
    );
    for (const wanted of [
      /-delete is skipped/,
      /-future is skipped/,
      /-stray is skipped/,
      /gone-0 is skipped/,
      /share groups start without state/,
      /1 x delegation token/,
    ])
      assert.match(notices, wanted);
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-4']);
  });

  it('rejects an interrupted compaction', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5)], 5);
    kafka.file(`orders-0/${'0'.repeat(20)}.log.swap`, 'x');
    await kafka.write();
    await assertAdoptRejected(disk, 'CORRUPT_SOURCE', /\.swap: Kafka crashed/);
  });

  it('combines partitions from several directories and reports missing ones', async () => {
    const disk = new SimulatedDisk();
    const one = new KafkaLogDirBuilder(disk, '/kafka/one', 1);
    one.topic('orders', { partitions: 3, replicas: [2, 1] }, [0, 1]);
    one.segment('orders-0', 0, [batchAt(0, 5)], 5);
    one.segment('orders-1', 0, [batchAt(0, 3)], 3);
    await one.write();
    const two = new KafkaLogDirBuilder(disk, '/kafka/two', 2);
    two.partitionDirectory('orders-1', testTopicId('orders'));
    two.segment('orders-1', 0, [batchAt(0, 4)], 4);
    two.partitionDirectory('orders-2', testTopicId('orders'));
    two.segment('orders-2', 0, [batchAt(0, 6)], 6);
    await two.write();
    const first = { from: ['/kafka/one'] };
    await assertAdoptRejected(
      disk,
      'MISSING_PARTITIONS',
      /1 of the 3 partitions of orders \(2\) .* on nodes 1, 2/,
      first,
    );
    await runAdopt(disk, { from: ['/kafka/one', '/kafka/two'] });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders', 1), ['0-3'], "the leader's copy");
    assert.deepEqual(await readAdoptedBatches(disk, 'orders', 2), ['0-5']);

    const other = disk;
    await other.removeTree(DATA);
    await runAdopt(other, { ...first, allowMissing: true });
    assert.deepEqual(await readAdoptedBatches(other, 'orders', 2), []);
  });

  it('derives the topics of a ZooKeeper-mode node from its directories', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.file('meta.properties', `version=0\nbroker.id=3\ncluster.id=${CLUSTER_ID}\n`);
    for (const name of ['orders-0', 'orders-1', 'table-0']) {
      kafka.partitionDirectory(name, testTopicId(name.slice(0, -2)));
      kafka.segment(name, 0, [batchAt(0, 2)], 2);
    }
    kafka.cleanedTo.set('table-0', 0);
    await kafka.write();
    const report = await runAdopt(disk);
    assert.match(report.notices.join('\n'), /Topic configs were stored in ZooKeeper/);
    const image = await readAdoptedImage(disk);
    assert.equal(image.topics.get('orders')?.partitions.length, 2);
    assert.equal(image.topicConfigs.get('table')?.get('cleanup.policy'), 'compact');
    assert.deepEqual(await readAdoptedBatches(disk, 'orders', 1), ['0-1']);
  });

  it('links sealed segments and copies the active segment', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5)]);
    kafka.segment('orders-0', 5, [batchAt(5, 5)], 10);
    await kafka.write();
    await runAdopt(disk, { link: true });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-4', '5-9']);
    const write = async (name: string): Promise<void> => {
      const file = await disk.open(`${KAFKA_LOG_DIR}/orders-0/${name}.log`, { mode: 'write' });
      await file.write([Uint8Array.of(0x77)], 80);
      await file.close();
    };
    const readByte = async (name: string): Promise<number | undefined> => {
      const file = await disk.open(`${DATA}/logs/orders-0/${name}.log`, { mode: 'read' });
      const bytes = new Uint8Array(1);
      await file.read(bytes, 80);
      await file.close();
      return bytes[0];
    };
    for (const name of ['00000000000000000000', '00000000000000000005']) await write(name);
    assert.equal(await readByte('00000000000000000000'), 0x77, 'the same file');
    assert.notEqual(await readByte('00000000000000000005'), 0x77, 'a copy');
  });

  it('writes nothing with dryRun', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.segment('orders-0', 0, [batchAt(0, 5)], 5);
    await kafka.write();
    const report = await runAdopt(disk, { dryRun: true });
    assert.equal(report.topics[0]?.offsets, 5);
    assert.equal(await disk.exists(DATA), false);
  });

  it('rejects a source directory that is locked by a running Kafka or is not a Kafka log directory', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.file('.lock', '');
    await kafka.write();
    const lock = await disk.lock(`${KAFKA_LOG_DIR}/.lock`);
    await assertAdoptRejected(disk, 'SOURCE_LOCKED', /Kafka is running\. Stop it first/);
    await lock.release();
    await runAdopt(disk, { dryRun: true });
    await assertAdoptRejected(disk, 'INVALID_SOURCE', /has no meta\.properties/, { from: ['/kafka'] });
    await assertAdoptRejected(disk, 'INVALID_SOURCE', /no such directory/, { from: ['/kafka/none'] });
    await assertAdoptRejected(disk, 'INVALID_TARGET', /overlap/, { data: `${KAFKA_LOG_DIR}/moldau` });
  });

  it('rejects a target that is in use or has a conflicting topic, and keeps its topics', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders');
    kafka.topic('other');
    kafka.segment('orders-0', 0, [batchAt(0, 5)], 5);
    kafka.segment('other-0', 0, [batchAt(0, 2)], 2);
    await kafka.write();
    const directory = await openDataDirectory(disk, DATA);
    await assert.rejects(
      runAdopt(disk),
      (error) => error instanceof DataDirectoryError && error.code === 'LOCKED',
    );
    await directory.release();
    await runAdopt(disk, { topics: ['orders'] });
    await assert.rejects(runAdopt(disk), /already has a topic orders/);
    await runAdopt(disk, { topics: ['oth*'] });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-4']);
    assert.deepEqual(await readAdoptedBatches(disk, 'other'), ['0-1']);
  });

  it("keeps the records that are only in the target's write-ahead log, in many partitions", async () => {
    const partitions = 101;
    let disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders', { partitions });
    for (let partition = 0; partition < partitions; partition++)
      kafka.segment(`orders-${partition}`, 0, [], 0);
    kafka.topic('other');
    kafka.segment('other-0', 0, [batchAt(0, 2)], 2);
    await kafka.write();
    await runAdopt(disk, { topics: ['orders'] });
    const scheduler = SimulatedScheduler.fromSeed(1);
    const options = { disk, clock: scheduler.clock, directory: `${DATA}/logs`, onFatal: assert.fail };
    const store = await scheduler.run(openLocalLogStore(options));
    for (let partition = 0; partition < partitions; partition++) {
      const id = { topic: 'orders', topicId: testTopicId('orders'), partition };
      const log = await scheduler.run(store.open(id, TEST_CONFIG, new RecordingObserver()));
      const bytes = batchAt(0, 2, { leaderEpoch: 8 });
      log.append([{ bytes, baseOffset: 0, lastOffset: 1, leaderEpoch: 8, maxTimestamp: 1001 }]);
    }
    await scheduler.runFor(20);
    disk.processCrash();
    disk = disk.restart();
    await runAdopt(disk, { topics: ['other'] });
    assert.deepEqual(await readAdoptedBatches(disk, 'orders'), ['0-1']);
  });

  it('follows the metadata log for recreated topics and removed configs', async () => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders', { configs: { 'retention.ms': '5', 'retention.bytes': '7' } });
    kafka.record(
      writeMetadataRecord(
        'ConfigRecord',
        newConfigRecord({ resourceType: 2, resourceName: 'orders', name: 'retention.ms', value: null }),
      ),
    );
    // An aborted metadata transaction: record type 23 begins it and 25 aborts it.
    kafka.record(Uint8Array.of(1, 23, 0));
    kafka.topic('never', {}, []);
    kafka.record(Uint8Array.of(1, 25, 0));
    kafka.partitionDirectory('orders-0', testTopicId('earlier'));
    kafka.segment('orders-0', 0, [batchAt(0, 2)], 2);
    await kafka.write();
    await assertAdoptRejected(disk, 'MISSING_PARTITIONS', /1 of the 1 partitions of orders/);
    const report = await runAdopt(disk, { allowMissing: true });
    assert.match(report.notices.join('\n'), /an earlier topic of that name/);
    const image = await readAdoptedImage(disk);
    assert.deepEqual([...image.topics.keys()], ['orders']);
    assert.deepEqual([...image.topicConfigs.get('orders')!], [['retention.bytes', '7']]);
  });
});

it("applies Kafka's checkpoints to a topic whose directory gets another name", async () => {
  const write = async (checkpoint: 'startOffsets' | 'recoveryPoints', offset: number) => {
    const disk = new SimulatedDisk();
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('Orders');
    kafka.segment('Orders-0', 0, [batchAt(0, 5), batchAt(5, 5)], 10);
    kafka[checkpoint].set('Orders-0', offset);
    await kafka.write();
    return disk;
  };
  const disk = await write('startOffsets', 7);
  await runAdopt(disk);
  await withLog(disk, 'Orders', 0, async (log) =>
    assert.deepEqual([log.startOffset, log.endOffset], [7, 10]),
  );
  await assert.rejects(runAdopt(await write('recoveryPoints', 20)), /20/);
});
