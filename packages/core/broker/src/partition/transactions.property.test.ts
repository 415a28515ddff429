// Tier: slow, because it takes many seconds.
// Compares a real partition with the reference model under random writes, markers, failed group commits,
// deletions and restarts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { batchBaseOffset, batchNextOffset, batchPositions, batchSizeInBytes } from '@moldau/protocol/records';
import fc from 'fast-check';
import {
  DIRECTORY,
  KB,
  LocalLogFixture,
  TEST_CONFIG,
  TOPIC_ID,
} from '../../test-support/storage/local-log-fixture.ts';
import type { LocalPartitionLog } from '../storage/local/partition/local-partition-log.ts';
import { buildTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import { testBatch } from '../../test-support/batches.ts';
import { Partition } from './partition.ts';
import { readCommitted, modelLog } from '../../test-support/partition/transaction-model.ts';

const PRODUCERS = 4;
const RUNS = 60;

interface Producer {
  readonly id: number;
  readonly version: 1 | 2;
  epoch: number;
  sequence: number;
  coordinatorEpoch: number;
}

type Step =
  | {
      readonly kind: 'write';
      readonly producer: number;
      readonly records: number;
      readonly transactional: boolean;
    }
  | { readonly kind: 'end'; readonly producer: number; readonly committed: boolean }
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'fail' }
  | { readonly kind: 'delete'; readonly fraction: number }
  | { readonly kind: 'settle' | 'checkpoint' }
  | {
      readonly kind: 'restart';
      readonly how: 'reopen' | 'kill' | 'powerCut';
      readonly lose: 'nothing' | 'snapshots' | 'newest-snapshot' | 'index' | 'part-of-index';
      /**
       * For a kill or power cut, the number of disk calls into a checkpoint at which it strikes. Undefined if
       * no checkpoint is running.
       */
      readonly into: number | undefined;
    };

const producer = fc.nat(PRODUCERS - 1);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      producer,
      records: fc.integer({ min: 1, max: 4 }),
      transactional: fc.boolean(),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({ kind: fc.constant('end' as const), producer, committed: fc.boolean() }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('wait' as const), ms: fc.integer({ min: 1, max: 8 }) }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'fail' as const }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('delete' as const),
      fraction: fc.double({ min: 0, max: 1, noNaN: true }),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constantFrom('settle' as const, 'checkpoint' as const) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('restart' as const),
      how: fc.constantFrom('reopen' as const, 'kill' as const, 'powerCut' as const),
      lose: fc.constantFrom(
        'nothing' as const,
        'nothing' as const,
        'snapshots' as const,
        'newest-snapshot' as const,
        'index' as const,
        'part-of-index' as const,
      ),
      into: fc.option(fc.nat(40), { nil: undefined }),
    }),
  },
);

function testConfig(): TopicConfig {
  const config = buildTopicConfig(undefined, []);
  return { ...config, log: { ...TEST_CONFIG, segmentBytes: KB, fileDeleteDelayMs: 1 } };
}

class PartitionSimulation {
  readonly log: LocalLogFixture;
  readonly producers: Producer[] = [];
  /** The values of acknowledged records, by offset. */
  readonly acknowledged = new Map<number, string>();
  /** Every batch that was ever durable, by offset. */
  readonly history = new Map<number, Uint8Array>();
  /** True if a crash may have lost the snapshot that covered deleted records. */
  mayLackSnapshot = false;
  /** True if the files contain data that the last checkpoint does not cover. */
  uncovered = false;
  partition!: Partition;
  #value = 0;

  constructor(log: LocalLogFixture) {
    this.log = log;
    for (let id = 0; id < PRODUCERS; id++)
      this.producers.push({ id, version: id % 2 === 0 ? 2 : 1, epoch: 0, sequence: 0, coordinatorEpoch: 0 });
  }

  get #local(): LocalPartitionLog {
    return this.partition.log as LocalPartitionLog;
  }

  async open(): Promise<void> {
    const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
    const config = testConfig();
    this.partition = new Partition(id, config, this.log.scheduler.clock);
    this.partition.attach(await this.log.run(this.log.store.open(id, config.log, this.partition)));
    for (const item of this.producers) this.#resync(item);
  }

  /** Resynchronizes the model producer's epoch and sequence with the partition. */
  #resync(producer: Producer): void {
    const entry = this.partition.producers.get(producer.id);
    producer.epoch = Math.max(producer.epoch, entry?.epoch ?? 0);
    const last = entry?.epoch === producer.epoch ? entry.batches.at(-1) : undefined;
    producer.sequence = last === undefined ? 0 : last.lastSequence + 1;
  }

  async perform(step: Step): Promise<void> {
    switch (step.kind) {
      case 'write':
        return this.write(this.producers[step.producer]!, step.records, step.transactional);
      case 'end':
        return this.end(this.producers[step.producer]!, step.committed);
      case 'wait':
        return this.log.runFor(step.ms);
      case 'fail':
        return this.fail();
      case 'delete':
        await this.log.runFor(20);
        await this.check();
        return this.log.run(
          this.partition.log.deleteBefore(Math.floor(this.partition.highWatermark * step.fraction)),
        );
      case 'settle':
        this.uncovered = true;
        return this.log.run(this.#local.sync(true));
      case 'checkpoint':
        this.uncovered = false;
        return this.log.run(this.#local.state.context.awaitCheckpoint(this.#local));
      case 'restart':
        return this.restart(step);
    }
  }

  write(producer: Producer, records: number, wantsTransaction: boolean): void {
    const open = (this.partition.producers.get(producer.id)?.transactionFirstOffset ?? -1) >= 0;
    const values = Array.from({ length: records }, () => `v${this.#value++}`);
    const transactional = wantsTransaction || open;
    const { id: producerId, epoch: producerEpoch, sequence: baseSequence } = producer;
    const batch = testBatch(values, { producerId, producerEpoch, baseSequence, transactional });
    producer.sequence += records;
    this.partition.append({
      records: batch,
      memory: undefined,
      leaderEpoch: 0,
      owner: producer,
      done: ({ error, baseOffset }) => {
        if (error === ErrorCode.NONE)
          for (const [i, value] of values.entries()) this.acknowledged.set(baseOffset + i, value);
        else assert.equal(error, ErrorCode.KAFKA_STORAGE_ERROR);
      },
    });
  }

  end(producer: Producer, committed: boolean): void {
    if (producer.version === 2) {
      producer.epoch += 1;
      producer.sequence = 0;
    }
    const marker = {
      producerId: producer.id,
      producerEpoch: producer.epoch,
      coordinatorEpoch: producer.coordinatorEpoch,
      committed,
      transactionVersion: producer.version,
    };
    this.partition.appendMarker(marker, 0, ({ error }) => {
      assert(error === ErrorCode.NONE || error === ErrorCode.KAFKA_STORAGE_ERROR, `error ${error}`);
    });
  }

  /** Fails the next group commit with a full disk, which discards all of it. */
  async fail(): Promise<void> {
    await this.log.runFor(20);
    this.log.disk.faults.fail({ operation: 'write', path: '/wal/', code: 'NO_SPACE', times: Infinity });
    this.write(this.producers[0]!, 2, true);
    this.end(this.producers[1]!, false);
    this.write(this.producers[2]!, 1, true);
    this.end(this.producers[0]!, false);
    await this.log.runFor(30);
    this.log.disk.faults.clear();
    await this.log.runFor(200);
    for (const item of this.producers) this.#resync(item);
  }

  async restart({ how, lose, into }: Step & { kind: 'restart' }): Promise<void> {
    if (how === 'reopen') await this.log.run(this.log.store.close());
    else if (into !== undefined) await this.beginCheckpoint(into);
    if (how === 'powerCut') this.log.disk.powerCut();
    else this.log.disk.processCrash();
    this.log.disk = this.log.disk.restart();
    this.mayLackSnapshot ||= how !== 'reopen' && this.partition.logStartOffset > 0;
    if (!this.uncovered || how === 'reopen' || !lose.endsWith('index')) await this.lose(lose);
    this.uncovered = false;
    await this.log.openStore();
    await this.open();
  }

  /** Starts a checkpoint and runs it for `calls` disk calls. */
  async beginCheckpoint(calls: number): Promise<void> {
    this.uncovered = true;
    void this.#local.state.context.awaitCheckpoint(this.#local).catch(() => {});
    const before = this.log.calls.length;
    for (let i = 0; i < 100 && this.log.calls.length - before < calls; i++) await this.log.runFor(0.05);
  }

  /** Deletes or corrupts snapshots or indexes, which must be recoverable from the log. */
  async lose(loss: (Step & { kind: 'restart' })['lose']): Promise<void> {
    const { disk } = this.log;
    const names = await this.log.names('topic-0');
    const snapshots = names.filter((name) => name.endsWith('.snapshot'));
    const indexes = names.filter((name) => name.endsWith('.txnindex'));
    const active = names
      .filter((name) => name.endsWith('.log'))
      .at(-1)
      ?.replace('.log', '.txnindex');
    if (loss === 'snapshots')
      for (const name of snapshots) await this.log.run(disk.remove(`${DIRECTORY}/topic-0/${name}`));
    if (loss === 'newest-snapshot' && snapshots.length > 0)
      await this.log.run(disk.remove(`${DIRECTORY}/topic-0/${snapshots.at(-1)}`));
    if (loss === 'index' && active !== undefined && indexes.includes(active))
      await this.log.run(disk.remove(`${DIRECTORY}/topic-0/${active}`));
    if (loss === 'part-of-index' && indexes.length > 0) {
      const name = indexes.at(-1)!;
      const size = (await this.log.content(`topic-0/${name}`)).length;
      if (size > 0) await this.log.overwrite(`topic-0/${name}`, size - 20, new Uint8Array(9).fill(0xff));
    }
  }

  async check(): Promise<void> {
    const { partition } = this;
    const { logStartOffset: start, highWatermark: end, lastStableOffset: stable } = partition;
    const allBytes = await this.read(start, end);
    for (const at of batchPositions(allBytes))
      this.history.set(
        batchBaseOffset(allBytes, at),
        allBytes.subarray(at, at + batchSizeInBytes(allBytes, at)),
      );
    const batches = [...this.history].sort(([a], [b]) => a - b).map(([, batch]) => batch);
    const expected = modelLog(Buffer.concat(batches), start, end);
    // Only a snapshot knows about a transaction whose batches have all been deleted.
    const known = this.mayLackSnapshot ? modelLog(allBytes, start, end) : expected;
    assert(
      stable >= expected.lastStableOffset && stable <= known.lastStableOffset,
      `the last stable offset ${stable} must be between ${expected.lastStableOffset} and ` +
        `${known.lastStableOffset}`,
    );
    for (const from of new Set([start, Math.floor((start + end) / 2), Math.max(start, end - 3)])) {
      const bytes = await this.read(from, stable);
      const seen = new Map<number, string>();
      const upTo = bytes.length === 0 ? from : nextOffsetAfter(bytes);
      const aborted = await this.log.run(Promise.resolve(partition.log.abortedTransactions(from, upTo)));
      for (const [offset, value] of readCommitted(bytes, from, aborted)) seen.set(offset, value);
      const expectedRecords = new Map(
        [...expected.committed].filter(([offset]) => offset >= from && offset < stable),
      );
      assert.deepEqual(seen, expectedRecords, `what a read_committed consumer sees from ${from} on`);
    }
    for (const [offset, value] of this.acknowledged) {
      if (offset >= start && offset < stable && !isAborted(offset, expected.aborted))
        assert.equal(expected.committed.get(offset), value, `the record acknowledged at ${offset}`);
    }
  }

  async read(from: number, upToOffset: number): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    for (let offset = from; offset < upToOffset;) {
      const limits = { maxBytes: 2 * KB, atLeastOneBatch: true, upToOffset };
      const slice = await this.log.run(Promise.resolve(this.partition.read(offset, limits)));
      if (slice.byteLength === 0) break;
      for (const buffer of slice.buffers) chunks.push(Uint8Array.from(buffer));
      offset = nextOffsetAfter(chunks.at(-1)!);
    }
    return Buffer.concat(chunks);
  }
}

function isAborted(
  offset: number,
  aborted: readonly { readonly firstOffset: number; readonly lastOffset: number }[],
): boolean {
  return aborted.some(({ firstOffset, lastOffset }) => offset >= firstOffset && offset <= lastOffset);
}

function nextOffsetAfter(bytes: Uint8Array): number {
  let end = 0;
  for (let at = 0; at < bytes.length; at += batchSizeInBytes(bytes, at)) end = batchNextOffset(bytes, at);
  return end;
}

test('read_committed matches the model across failed commits, deletions and restarts', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 5, maxLength: 60 }), fc.nat(1000), async (steps, seed) => {
      const fixture = new PartitionSimulation(
        await LocalLogFixture.start(
          { walFileBytes: 16 * KB, diskFullProbeMs: 50, diskFullResumeBytes: 1, reserveBytes: 0 },
          seed,
        ),
      );
      await fixture.open();
      for (const item of steps) {
        await fixture.perform(item);
        await fixture.check();
      }
      await fixture.log.runFor(50);
      await fixture.check();
    }),
    { numRuns: RUNS },
  );
});

/** Slightly more than the number of disk calls in the checkpoint below. */
const CHECKPOINT_CALLS = 45;

for (const how of ['kill', 'powerCut'] as const) {
  test(`a ${how} at any disk call of a checkpoint loses no aborted transaction`, async () => {
    for (let into = 0; into <= CHECKPOINT_CALLS; into++) {
      const fixture = new PartitionSimulation(await LocalLogFixture.start({ walFileBytes: 16 * KB }, into));
      await fixture.open();
      // The second round appends to an existing file.
      for (let round = 0; round < 2; round++) {
        fixture.write(fixture.producers[0]!, 2, true);
        fixture.end(fixture.producers[0]!, false);
        fixture.write(fixture.producers[1]!, 2, true);
        fixture.end(fixture.producers[1]!, round === 0);
        await fixture.log.runFor(10);
        await fixture.restart({ kind: 'restart', how, lose: 'nothing', into });
        await fixture.check();
        await fixture.perform({ kind: 'checkpoint' });
        await fixture.check();
      }
    }
  });
}
