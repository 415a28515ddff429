import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { buildEndTransactionBatch } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { idempotentBatch, testBatch } from '../../test-support/batches.ts';
import { DIRECTORY, LocalLogFixture, TOPIC_ID } from '../../test-support/storage/local-log-fixture.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { buildTopicConfig, getTopicConfig } from '../config/topic-config.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import type { AbortedTransaction } from '../storage/aborted-transaction.ts';
import { writeCheckpoint } from '../storage/local/checkpoint-file.ts';
import { emptyCheckpoint } from '../storage/local/wal-replay.ts';
import { type AppendedBatch, LogError, type PartitionLog } from '../storage/partition-log.ts';
import { appendError, type AppendResult } from './append-result.ts';
import { Partition } from './partition.ts';

const PRODUCER = { producerId: 7, producerEpoch: 0 };
const NO_SPACE = new LogError('NO_SPACE', 'the disk is full');

const sequenced = (sequence: number): Uint8Array => idempotentBatch(['v'], PRODUCER.producerId, sequence);
const transactional = (): Uint8Array =>
  testBatch(['v'], { ...PRODUCER, baseSequence: 0, transactional: true });

/** Creates a partition whose log commits only when the test calls `partition.durable`. */
function createPartition({ isAttached = true } = {}) {
  const clock = new SimulatedClock();
  const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
  const partition = new Partition(id, buildTopicConfig(new Map(), []), clock);
  const aborted: number[] = [];
  const log = {
    startOffset: 0,
    endOffset: 0,
    durableEndOffset: 0,
    append: ([batch]: readonly AppendedBatch[]): void => void (log.endOffset = batch!.lastOffset + 1),
    recordAborted: ({ lastOffset }: AbortedTransaction) => void aborted.push(lastOffset),
  };
  const attach = (): void => partition.attach(log as unknown as PartitionLog);
  if (isAttached) attach();
  const results: string[] = [];
  const done = ({ error, baseOffset }: AppendResult): void =>
    void results.push(error === ErrorCode.NONE ? `offset ${baseOffset}` : errorName(error));
  const request = (records: Uint8Array) => ({ records, memory: undefined, leaderEpoch: 0, owner: log, done });
  const produce = (records: Uint8Array): void => partition.append(request(records));
  return { partition, log, attach, aborted, results, request, produce };
}

function replayAbortedTransaction(partition: Partition): void {
  const marker = { ...PRODUCER, type: 'abort', coordinatorEpoch: 0, timestamp: 0, baseOffset: 1 } as const;
  for (const batch of [transactional(), buildEndTransactionBatch(marker)]) partition.replay(batch, 0);
}

test('stores records up to the largest safe offset, and rejects later ones', async () => {
  const fixture = await LocalLogFixture.start();
  const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
  const offset = Number.MAX_SAFE_INTEGER - 1;
  const partitions = [{ ...emptyCheckpoint(id), startOffset: offset, endOffset: offset }];
  await fixture.run(
    writeCheckpoint(fixture.disk, DIRECTORY, { walSequence: 1, walEpoch: 1, partitions, removed: [] }),
  );
  await fixture.kill();
  const config = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, id.topic);
  const partition = new Partition(id, config, fixture.scheduler.clock);
  partition.attach(await fixture.run(fixture.store.open(id, config.log, partition)));
  const results: string[] = [];
  for (const value of ['last', 'too late']) {
    partition.append({
      records: testBatch([value]),
      memory: undefined,
      leaderEpoch: 0,
      owner: results,
      done: ({ error }) => results.push(errorName(error)),
    });
    await fixture.runFor(20);
  }
  assert.deepEqual(results, ['NONE', 'INVALID_RECORD']);
  await fixture.powerCut();
  assert.equal((await fixture.open()).endOffset, Number.MAX_SAFE_INTEGER);
});

test('fails a duplicate of the first batch after the high watermark if that batch is discarded', () => {
  const { partition, results, produce } = createPartition();
  for (const sequence of [0, 0]) produce(sequenced(sequence));
  partition.discarded(0, NO_SPACE);
  assert.deepEqual(results, ['KAFKA_STORAGE_ERROR', 'KAFKA_STORAGE_ERROR']);
});

test("does not let a new producer's second batch overtake a first one that the log has rejected", (t) => {
  const { partition, log, results, produce } = createPartition();
  t.mock.method(log, 'append').mock.mockImplementationOnce(() => {
    throw NO_SPACE;
  });
  for (const sequence of [0, 1, 0, 1]) produce(sequenced(sequence));
  partition.durable(2);
  assert.deepEqual(results, ['KAFKA_STORAGE_ERROR', 'OUT_OF_ORDER_SEQUENCE_NUMBER', 'offset 0', 'offset 1']);
});

test('does not let it overtake a first batch whose schema could not be checked either', () => {
  const { partition, results, request, produce } = createPartition();
  const unavailable = appendError(ErrorCode.REQUEST_TIMED_OUT, null);
  partition.onSchemaError({ ...request(sequenced(0)), nowMs: 0 }, unavailable);
  produce(sequenced(1));
  assert.deepEqual(results, ['REQUEST_TIMED_OUT', 'OUT_OF_ORDER_SEQUENCE_NUMBER']);
});

test('reports a sequence gap only if it is still the leader, because its producer state can be old', async () => {
  const { partition, log, results, produce } = createPartition();
  produce(sequenced(0));
  partition.durable(1);
  for (const isLeader of [true, false]) {
    const confirmation = isLeader ? Promise.resolve() : Promise.reject(new LogError('FENCED', 'fenced'));
    Object.assign(log, { confirmLeadership: () => confirmation });
    produce(sequenced(5));
    await confirmation.catch(() => {});
  }
  assert.deepEqual(results, ['offset 0', 'OUT_OF_ORDER_SEQUENCE_NUMBER', 'NOT_LEADER_OR_FOLLOWER']);
});

test('wakes its fetches when it is closed, and appends nothing afterwards', () => {
  const { partition, log, results, produce } = createPartition();
  partition.addWaiter({ wake: () => void results.push('woken') });
  partition.close();
  produce(testBatch(['v']));
  assert.deepEqual([results, log.endOffset], [['woken', 'NOT_LEADER_OR_FOLLOWER'], 0]);
});

test('stops compaction at an open transaction, but not before the log start offset', () => {
  const { partition, log, produce } = createPartition();
  for (const batch of [testBatch(['v']), transactional(), testBatch(['v', 'v'])]) produce(batch);
  partition.durable(4);
  assert.equal(partition.stableEndOffset(), 1);
  log.startOffset = 3;
  assert.equal(partition.lastStableOffset, 3);
});

test("names a producer's newest batch, whose header compaction must keep", () => {
  const { partition, produce } = createPartition();
  for (const sequence of [0, 2]) produce(idempotentBatch(['v', 'v'], PRODUCER.producerId, sequence, 4));
  assert.deepEqual(partition.lastRecordForProducer(PRODUCER.producerId), { lastDataOffset: 3, epoch: 4 });
});

test('records a transaction that is aborted while it follows another leader', () => {
  const { partition, aborted } = createPartition();
  replayAbortedTransaction(partition);
  assert.deepEqual(aborted, [1]);
});

test('forgets an earlier attempt of its recovery, and rejects a corrupt snapshot', () => {
  const { partition, attach, aborted } = createPartition({ isAttached: false });
  replayAbortedTransaction(partition);
  assert.equal(partition.restore(Buffer.from('corrupt')), false);
  assert.equal(partition.producers.size, 0);
  replayAbortedTransaction(partition);
  attach();
  assert.deepEqual(aborted, [1]);
});
