import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { batchCodecId, buildBatch } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import { BatchPreparer, type PreparedBatch, type ProducedBatch } from './batch-preparer.ts';
import { AppendQueue } from './append-queue.ts';

const DEFAULTS = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, 'topic');

const CONNECTION = {};

/**
 * Records appended and rejected batches as lines. Batches above `maxSyncBytes` are prepared asynchronously.
 */
function setUp(
  config: Partial<TopicConfig>,
  maxSyncBytes = Number.POSITIVE_INFINITY,
  preparer: Pick<BatchPreparer, 'prepare'> = new BatchPreparer(
    new CooperativeScheduler(new SimulatedClock()),
    maxSyncBytes,
  ),
) {
  const lines: string[] = [];
  let current: TopicConfig = { ...DEFAULTS, ...config };
  const appends = new AppendQueue({
    preparer,
    get config() {
      return current;
    },
    onPrepared: ({ records, leaderEpoch }) => lines.push(`${leaderEpoch}: codec ${batchCodecId(records, 0)}`),
    onSchemaError: ({ done }, outcome) => done(outcome),
  });
  return {
    lines,
    configure: (next: Partial<TopicConfig>) => void (current = { ...current, ...next }),
    /** The leader epoch identifies the batch in the output. */
    append: (records: Uint8Array, leaderEpoch: number, owner: object = CONNECTION): void => {
      appends.add({
        records,
        memory: undefined,
        leaderEpoch,
        owner,
        nowMs: 1000,
        done: ({ error }) => void lines.push(`${leaderEpoch}: error ${error}`),
      });
    },
    /** Waits until there are `count` lines. */
    until: async (count: number): Promise<void> => {
      while (lines.length < count) await new Promise((resolve) => setImmediate(resolve));
    },
  };
}

const plain = (size = 10) => buildBatch({ records: [{ timestamp: 1, value: Buffer.alloc(size, 'ab') }] });

test("appends synchronously if the topic keeps the producer's codec", () => {
  const { append, lines } = setUp({});
  append(plain(), 1);
  append(buildBatch({ codec: 'gzip', records: [{ timestamp: 1 }] }), 2);
  assert.deepEqual(lines, ['1: codec 0', '2: codec 1']);
});

test('an asynchronous batch delays later batches of its connection, whatever their codec', async () => {
  const { append, lines, until } = setUp({ compressionType: 'zstd' }, 1000);
  append(plain(5000), 1);
  append(plain(), 2);
  append(buildBatch({ codec: 'zstd', records: [{ timestamp: 1 }] }), 3);
  append(plain(5000), 4);
  assert.deepEqual(lines, []);
  await until(4);
  assert.deepEqual(lines, ['1: codec 4', '2: codec 4', '3: codec 4', '4: codec 4']);
  append(plain(), 5);
  assert.equal(lines.length, 5, 'appends synchronously again once the queue is empty');
});

test('an asynchronous batch does not delay other connections', async () => {
  const { append, lines, until } = setUp({ compressionType: 'zstd' }, 1000);
  append(plain(5000), 1);
  append(plain(), 2);
  append(plain(), 3, {});
  assert.deepEqual(lines, ['3: codec 4']);
  await until(3);
  assert.deepEqual(lines, ['3: codec 4', '1: codec 4', '2: codec 4']);
});

/** A preparer whose batches finish when the test resolves them. */
function manualPreparer() {
  const started: { finish: () => void; fail: () => void }[] = [];
  const prepare = ({ records }: ProducedBatch) =>
    new Promise<PreparedBatch>((resolve, reject) => {
      started.push({ finish: () => resolve(records), fail: () => reject(new Error('the thread exited')) });
    });
  return { started, prepare };
}

test('prepares five batches of a connection concurrently, and appends them in order', async () => {
  const preparer = manualPreparer();
  const { append, lines, until } = setUp({}, undefined, preparer);
  for (let epoch = 1; epoch <= 6; epoch++) append(plain(), epoch);
  assert.equal(preparer.started.length, 5);
  preparer.started[2]!.fail();
  for (const { finish } of preparer.started.toReversed()) finish();
  await until(5);
  preparer.started[5]!.finish();
  await until(6);
  const expected = [1, 2, 3, 4, 5, 6].map((epoch) => `${epoch}: codec 0`);
  assert.deepEqual(lines, expected.with(2, `3: error ${ErrorCode.KAFKA_STORAGE_ERROR}`));
});

test('recompresses one batch of a connection at a time', () => {
  const preparer = manualPreparer();
  const { append } = setUp({ compressionType: 'zstd' }, undefined, preparer);
  for (let epoch = 1; epoch <= 3; epoch++) append(plain(), epoch);
  assert.equal(preparer.started.length, 1);
});

test('rejects unreadable batches in order', async () => {
  const corrupt = buildBatch({ codec: 'zstd', records: [{ timestamp: 1, value: Buffer.alloc(5000) }] });
  corrupt.fill(1, 70);
  const large = buildBatch({ codec: 'gzip', records: [{ timestamp: 1, value: Buffer.alloc(90_000) }] });
  large.fill(1, 75);
  const { append, lines, until } = setUp({ compressionType: 'lz4' }, 1000);
  append(plain(5000), 1);
  append(corrupt, 2);
  append(large, 3);
  append(plain(), 4);
  await until(4);
  assert.deepEqual(lines, [
    '1: codec 3',
    `2: error ${ErrorCode.INVALID_RECORD}`,
    `3: error ${ErrorCode.INVALID_RECORD}`,
    '4: codec 3',
  ]);
});

test('checks the size again after recompression', () => {
  const packed = buildBatch({ codec: 'gzip', records: [{ timestamp: 1, value: Buffer.alloc(3000) }] });
  const { append, lines, configure } = setUp({ compressionType: 'uncompressed', maxMessageBytes: 1000 });
  append(packed, 1);
  configure({ maxMessageBytes: 5000, log: { ...DEFAULTS.log, segmentBytes: 2000 } });
  append(packed, 2);
  configure({ log: DEFAULTS.log });
  append(packed, 3);
  assert.deepEqual(lines, [
    `1: error ${ErrorCode.MESSAGE_TOO_LARGE}`,
    `2: error ${ErrorCode.RECORD_LIST_TOO_LARGE}`,
    '3: codec 0',
  ]);
});
