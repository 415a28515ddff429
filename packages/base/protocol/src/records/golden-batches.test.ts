// Reads and rebuilds batches that Kafka's Java classes wrote. fixtures/java-batches.txt has each batch and
// the Java dump of it. It is the output of test/compatibility/interop/java-records/RecordsTool.java
// (`write 1`).

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { codecName } from '../compression/codec.ts';
import { dumpBatch } from './batch-dump.ts';
import {
  batchBaseOffset,
  batchBaseSequence,
  batchCodecId,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchTimestampType,
  RECORD_BATCH_OVERHEAD,
} from './batch-header.ts';
import { checkBatch } from './check-batch.ts';
import { buildEndTransactionBatch, readEndTransactionMarker } from './control-record.ts';
import { readRecords } from './record-reader.ts';
import { type BatchOptions, buildBatch, type NewRecord } from './record-writer.ts';

interface Golden {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly dump: readonly string[];
}

function goldenBatches(): Golden[] {
  const text = readFileSync(new URL('../../fixtures/java-batches.txt', import.meta.url), 'utf8');
  return text
    .split(/^# /m)
    .slice(1)
    .map((section) => {
      const [name = '', hex = '', ...dump] = section.trimEnd().split('\n');
      return { name, bytes: Buffer.from(hex.replace(/^hex /, ''), 'hex'), dump };
    });
}

const golden = goldenBatches();

/** Returns the `buildBatch` options that reproduce the batch. */
function toBatchOptions(bytes: Uint8Array): BatchOptions & { records: NewRecord[] } {
  const logAppendTime =
    batchTimestampType(bytes, 0) === 'LogAppendTime' ? batchMaxTimestamp(bytes, 0) : undefined;
  return {
    baseOffset: batchBaseOffset(bytes, 0),
    lastOffset: batchLastOffset(bytes, 0),
    leaderEpoch: batchLeaderEpoch(bytes, 0),
    codec: codecName(batchCodecId(bytes, 0)) ?? 'none',
    producerId: batchProducerId(bytes, 0),
    producerEpoch: batchProducerEpoch(bytes, 0),
    baseSequence: batchBaseSequence(bytes, 0),
    transactional: batchIsTransactional(bytes, 0),
    control: batchIsControl(bytes, 0),
    maxTimestamp: batchMaxTimestamp(bytes, 0),
    ...(logAppendTime === undefined ? {} : { logAppendTime }),
    records: [...readRecords(bytes)],
  };
}

test('there are golden batches in every codec', () => {
  assert.equal(golden.length, 22);
  assert.deepEqual(new Set(golden.map(({ bytes }) => batchCodecId(bytes, 0))), new Set([0, 1, 2, 3, 4]));
});

for (const { name, bytes, dump } of golden) {
  test(`reads the same records as Java: ${name}`, () => {
    assert.equal(checkBatch(bytes, 0, bytes.length, 'log'), undefined);
    assert.deepEqual(dumpBatch(bytes), dump);
  });

  test(`rebuilds a batch with the same content: ${name}`, () => {
    const rebuilt = buildBatch(toBatchOptions(bytes));
    assert.equal(checkBatch(rebuilt, 0, rebuilt.length, 'log'), undefined);
    assert.deepEqual(dumpBatch(rebuilt).slice(1), dump.slice(1));
    // With LogAppendTime, the reader does not see the original timestamps, so the rebuilt deltas differ.
    if (batchCodecId(bytes, 0) === 0 && batchTimestampType(bytes, 0) === 'CreateTime') {
      assert.deepEqual(Buffer.from(rebuilt), bytes);
    }
  });
}

for (const type of ['commit', 'abort'] as const) {
  test(`writes the same marker as Java: ${type}`, () => {
    const expected = golden.find(({ name }) => name === `marker ${type}`)?.bytes;
    assert.ok(expected);
    const built = buildEndTransactionBatch({
      type,
      coordinatorEpoch: 17,
      producerId: 4711,
      producerEpoch: 3,
      timestamp: 1_700_000_000_000,
      baseOffset: 99,
      leaderEpoch: 5,
    });
    assert.deepEqual(Buffer.from(built), expected);
    const [record] = [...readRecords(expected)];
    assert.ok(record);
    assert.deepEqual(readEndTransactionMarker(record.key, record.value), { type, coordinatorEpoch: 17 });
    assert.equal(checkBatch(expected, 0, expected.length, 'producer'), 'control-batch');
  });
}

test('a batch emptied by compaction consists of only a header', () => {
  const empty = golden.find(({ name }) => name === 'emptied by compaction')?.bytes;
  assert.ok(empty);
  assert.equal(empty.length, RECORD_BATCH_OVERHEAD);
  assert.deepEqual([...readRecords(empty)], []);
});
