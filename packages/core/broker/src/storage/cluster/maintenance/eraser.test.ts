// Tier: slow, because it simulates several weeks.
//
// Searches the raw bytes of the bucket for removed records after the deadline in backup-and-restore.md.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CodecName } from '@moldau/protocol/compression';
import { batchPositions, buildBatch, readRecords } from '@moldau/protocol/records';
import { ObjectStoreError } from '@moldau/runtime';
import { ClusterFixture, partitionId } from '../../../../test-support/storage/cluster/cluster-fixture.ts';
import {
  range,
  RecordingObserver,
  TEST_CONFIG,
  TOPIC_ID,
} from '../../../../test-support/storage/log-fixture.ts';
import { batchWithId } from '../../../../test-support/storage/cluster/simulation.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const DEADLINE_MS = 50 * HOUR_MS;
const READ_LIMITS = { maxBytes: 1e6, atLeastOneBatch: true, upToOffset: Infinity };

/** A cluster with the default grace period that uploads every batch. Long intervals make the days cheap. */
class Cluster extends ClusterFixture {
  override deletionGraceMs = DAY_MS;
  override cleaner = { backoffMs: HOUR_MS };
  process = this.start();
  #epoch = 0;

  constructor(mergeIntervalMs = 10 * MINUTE_MS) {
    super({ inlineMaxBytes: 1, mergedInlineMaxBytes: 0, gcIntervalMs: 10 * MINUTE_MS, mergeIntervalMs });
  }

  lead(partition: number, config: Partial<LogConfig> = {}): Promise<PartitionLog> {
    return this.process.lead(partition, this.#epoch++, { ...TEST_CONFIG, ...config });
  }

  /** Replaces the process with one that leads nothing. */
  crash(): void {
    this.process.database.kill();
    this.process = this.start();
  }

  /** Appends one batch. A record's key is the first letter of its value. */
  append(
    log: PartitionLog,
    values: string[],
    { codec = 'none', ageMs = 0, hasTimestamp = true }: AppendOptions = {},
  ): void {
    const timestamp = hasTimestamp ? Math.floor(this.scheduler.clock.now()) - ageMs : -1;
    const records = values.map((text) => ({
      timestamp,
      key: Buffer.from(text[0]!),
      value: Buffer.from(text),
    }));
    const { leaderEpoch } = this.sequencer.partitions[log.id.partition]!;
    const baseOffset = log.endOffset;
    const bytes = buildBatch({ baseOffset, leaderEpoch, codec, records });
    const lastOffset = baseOffset + values.length - 1;
    log.append([{ bytes, baseOffset, lastOffset, leaderEpoch, maxTimestamp: timestamp }]);
  }

  /** Returns true if one object contains all of the texts. */
  stores(...texts: string[]): boolean {
    return this.objects.objects
      .values()
      .some((bytes) => texts.every((text) => Buffer.from(bytes).includes(text)));
  }

  /** Returns all records that a new leader serves, as `offset value`. */
  async read(partition: number): Promise<string[]> {
    const log = await this.lead(partition);
    const { buffers } = await this.run(Promise.resolve(log.read(log.startOffset, READ_LIMITS)));
    return buffers
      .flatMap((bytes) => [...batchPositions(bytes)].flatMap((at) => [...readRecords(bytes, at)]))
      .map(({ offset, value }) => `${offset} ${String(Buffer.from(value!))}`);
  }

  /** Writes a secret to partition 0 and another record to partition 1, in one object. */
  async writeNeighbors(config: Partial<LogConfig> = {}): Promise<PartitionLog> {
    const [log, neighbor] = [await this.lead(0, config), await this.lead(1)];
    this.append(log, ['secret']);
    this.append(neighbor, ['neighbor']);
    await this.runFor(MINUTE_MS);
    assert(this.stores('secret', 'neighbor'));
    return log;
  }

  async assertErased(withinMs = DEADLINE_MS): Promise<void> {
    assert(this.stores('secret'));
    await this.runFor(withinMs);
    assert(!this.stores('secret'), 'the bucket still has the secret');
    assert.deepEqual([this.process.warnings, this.sequencer.erasure.queue.size], [[], 0]);
  }
}

interface AppendOptions {
  readonly codec?: CodecName;
  readonly ageMs?: number;
  readonly hasTimestamp?: boolean;
}

describe('Eraser', () => {
  for (const place of ['rows', 'journal']) {
    it(`erases a topic that is purged from the ${place}, through crashes and without a leader`, async () => {
      const cluster = new Cluster();
      await cluster.writeNeighbors();
      if (place === 'rows') await cluster.materializeJournal();
      cluster.sequencer.remove(TOPIC_ID, 0);
      for (const _ of range(0, 6)) {
        cluster.crash();
        await cluster.runFor(4 * HOUR_MS);
      }
      await cluster.assertErased(DEADLINE_MS - DAY_MS);
      assert.deepEqual(await cluster.read(1), ['0 neighbor']);
    });
  }

  it('erases an uploaded batch whose leader was fenced before the commit', async () => {
    const cluster = new Cluster();
    const [log, neighbor] = [await cluster.lead(0), await cluster.lead(1)];
    cluster.append(log, ['secret']);
    cluster.sequencer.lead(TOPIC_ID, 0, 99);
    cluster.append(neighbor, ['neighbor']);
    await cluster.runFor(MINUTE_MS);
    assert(cluster.stores('secret', 'neighbor'));
    cluster.crash();
    await cluster.assertErased();
    assert.deepEqual(await cluster.read(1), ['0 neighbor']);
  });

  it('erases a compacted value', async () => {
    const cluster = new Cluster();
    const log = await cluster.writeNeighbors({ compacts: true, deletes: false, maxCompactionLagMs: HOUR_MS });
    await cluster.process.store.retain(partitionId(1));
    cluster.append(log, ['successor']);
    await cluster.assertErased();
    assert.deepEqual([await cluster.read(0), await cluster.read(1)], [['1 successor'], ['0 neighbor']]);
  });

  it('compacts within the maximum lag although merges keep adding newer records', async () => {
    const cluster = new Cluster(MINUTE_MS);
    const log = await cluster.lead(0, { compacts: true, deletes: false, maxCompactionLagMs: 13 * HOUR_MS });
    cluster.append(log, ['secret']);
    for (const _ of range(0, 20)) {
      cluster.append(log, ['successor']);
      await cluster.runFor(HOUR_MS);
    }
    assert(!(await cluster.read(0)).includes('0 secret'));
  });

  for (const codec of ['none', 'zstd'] as const) {
    it(`erases the records before a start offset within a batch, with compression ${codec}`, async () => {
      const cluster = new Cluster();
      const [log, neighbor] = [await cluster.lead(0), await cluster.lead(1)];
      cluster.append(log, ['secret']);
      cluster.append(log, ['secret', 'kept'], { codec });
      cluster.append(log, ['last']);
      cluster.append(neighbor, ['neighbor']);
      await cluster.runFor(MINUTE_MS);
      await cluster.run(log.deleteBefore(2));
      cluster.crash();
      await cluster.assertErased();
      assert.deepEqual(
        [await cluster.read(0), await cluster.read(1)],
        [['2 kept', '3 last'], ['0 neighbor']],
      );
    });
  }

  it('keeps the deadline while the start offset keeps advancing within one row', async () => {
    const cluster = new Cluster();
    const log = await cluster.lead(0);
    cluster.append(log, ['secret', ...range(0, 60).map(String)]);
    await cluster.runFor(MINUTE_MS);
    for (const hour of range(1, 51)) {
      await cluster.run(log.deleteBefore(hour));
      await cluster.runFor(HOUR_MS);
    }
    assert(!cluster.stores('secret'));
  });

  it('erases an expired batch whose row expires much later', async () => {
    const cluster = new Cluster();
    const log = await cluster.lead(0, { retentionMs: 7 * DAY_MS });
    cluster.append(log, ['secret'], { ageMs: 7 * DAY_MS });
    cluster.append(log, ['kept'], { ageMs: 4 * DAY_MS });
    await cluster.runFor(MINUTE_MS);
    await cluster.assertErased(6 * HOUR_MS + DEADLINE_MS);
    assert.deepEqual(await cluster.read(0), ['1 kept']);
  });

  for (const event of ['merges', 'compactions', 'leader changes']) {
    it(`expires records without a timestamp by the time of their commit, despite ${event}`, async () => {
      const cluster = new Cluster(MINUTE_MS);
      const config = {
        retentionMs: 8 * HOUR_MS,
        compacts: event === 'compactions',
        maxCompactionLagMs: HOUR_MS,
      };
      let log = await cluster.lead(0, config);
      for (const value of 'abcdefghijklmnopqrst') {
        cluster.append(log, [value], { hasTimestamp: false });
        await cluster.runFor(HOUR_MS);
        const keptHours = log.endOffset - log.startOffset;
        assert(keptHours >= Math.min(log.endOffset, 7) && keptHours <= 14, `${keptHours} hours at ${value}`);
        if (event === 'leader changes') log = await cluster.lead(0, config);
      }
      assert.equal(await cluster.run(log.findByTimestamp(0)), undefined);
      assert.equal(await cluster.run(log.findMaxTimestamp()), undefined);
    });
  }

  it('reports an unreadable batch across the start offset until the whole batch is deleted', async () => {
    const cluster = new Cluster();
    const log = await cluster.lead(0);
    cluster.append(log, ['secret']);
    log.append([batchWithId(255, 1, 2, 10, 0, 1)]);
    cluster.append(log, ['kept']);
    await cluster.runFor(MINUTE_MS);
    await cluster.run(log.deleteBefore(2));
    await cluster.runFor(DEADLINE_MS);
    const { eraser } = cluster.process.store;
    assert(eraser.overdueMs > 0 && !cluster.stores('secret'));
    await cluster.run(log.deleteBefore(3));
    await cluster.runFor(HOUR_MS);
    assert.deepEqual([eraser.overdueMs, await cluster.read(0)], [0, ['3 kept']]);
  });

  it('does not make a former leader or a follower report corruption', async () => {
    const cluster = new Cluster();
    const first = await cluster.lead(0);
    for (const value of ['secret', 'kept']) cluster.append(first, [value]);
    await cluster.runFor(MINUTE_MS);
    const former = await cluster.lead(0);
    const follower = await cluster.run(
      cluster.start().store.followed.open(partitionId(0), new RecordingObserver()),
    );
    cluster.process = cluster.start();
    await cluster.run((await cluster.lead(0)).deleteBefore(1));
    await cluster.runFor(9 * HOUR_MS);
    await assert.rejects(cluster.run(Promise.resolve(former.read(0, READ_LIMITS))), { code: 'FENCED' });
    await assert.rejects(cluster.run(Promise.resolve(follower!.read(0, READ_LIMITS))), { code: 'IO' });
  });

  it('does not count erased bytes towards retention.bytes', async () => {
    const cluster = new Cluster();
    const log = await cluster.lead(0);
    cluster.append(log, ['secret'.repeat(1000), 'kept']);
    await cluster.runFor(MINUTE_MS);
    await cluster.run(log.deleteBefore(1));
    await cluster.runFor(10 * HOUR_MS);
    log.configure({ ...TEST_CONFIG, retentionBytes: 1000 });
    await cluster.runFor(HOUR_MS);
    assert.deepEqual(await cluster.read(0), ['1 kept']);
  });

  it('rewrites nothing while topics with different retention times expire steadily', async () => {
    // As with the default interval, the second merge pass comes before the eraser.
    const cluster = new Cluster(MINUTE_MS / 2);
    const logs: PartitionLog[] = [];
    for (const retentionMs of [HOUR_MS, 12 * HOUR_MS, 15 * HOUR_MS, -1])
      logs.push(await cluster.lead(logs.length, { retentionMs }));
    for (const step of range(0, 150)) {
      for (const log of logs) cluster.append(log, [`<${step} of ${log.id.partition}>`]);
      await cluster.runFor(20 * MINUTE_MS);
    }
    assert.deepEqual(
      range(0, 4).map((partition) => cluster.stores(`<0 of ${partition}>`)),
      [false, false, false, true],
    );
    assert.equal(cluster.process.store.eraser.rewrittenBytes, 0);
  });

  it('continues past several objects that the store always fails to read', async () => {
    const cluster = new Cluster();
    const logs: PartitionLog[] = [];
    for (const partition of range(0, 7)) logs.push(await cluster.lead(partition));
    for (const log of logs) {
      cluster.append(log, ['secret', log === logs.at(-1) ? 'kept' : 'unreadable']);
      await cluster.runFor(1000);
      await cluster.run(log.deleteBefore(1));
    }
    const forProcess = cluster.objects.forProcess.bind(cluster.objects);
    cluster.objects.forProcess = () => {
      const store = forProcess();
      const get = store.get.bind(store);
      store.get = async (...args) => {
        const bytes = await get(...args);
        if (Buffer.from(bytes).includes('unreadable'))
          throw new ObjectStoreError('UNAVAILABLE', 'status 500');
        return bytes;
      };
      return store;
    };
    cluster.crash();
    await cluster.runFor(DEADLINE_MS);
    assert.deepEqual(
      [cluster.stores('secret', 'unreadable'), cluster.stores('secret', 'kept')],
      [true, false],
    );
  });

  it('reports an erasure that a corrupt neighbor blocks, and continues with the others', async () => {
    const cluster = new Cluster();
    await cluster.writeNeighbors();
    const [stored] = cluster.objects.objects.values();
    stored![stored!.length - 2]! ^= 1;
    const other = await cluster.lead(2);
    cluster.append(other, ['other', 'kept']);
    await cluster.runFor(MINUTE_MS);
    cluster.sequencer.remove(TOPIC_ID, 0);
    await cluster.runFor(HOUR_MS);
    await cluster.run(other.deleteBefore(1));
    cluster.crash();
    const { eraser } = cluster.process.store;
    await cluster.runFor(11 * HOUR_MS);
    assert.deepEqual([eraser.overdueMs, cluster.sequencer.erasure.queue.size], [0, 1]);
    await cluster.runFor(HOUR_MS);
    assert(eraser.overdueMs > 0);
    stored![stored!.length - 2]! ^= 1;
    await cluster.runFor(HOUR_MS);
    assert.equal(eraser.overdueMs, 0);
  });
});
