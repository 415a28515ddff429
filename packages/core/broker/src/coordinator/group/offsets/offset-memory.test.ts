// The lower bounds in these tests were measured on the heap.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UndoLog } from '../../runtime/undo-log.ts';
import { CommittedOffsets, type OffsetAndMetadata } from './committed-offsets.ts';
import { TransactionalOffsets } from './transactional-offsets.ts';

const OFFSET: OffsetAndMetadata = {
  offset: 1,
  leaderEpoch: -1,
  metadata: '',
  commitTimestampMs: 0,
  expireTimestampMs: -1,
  topicId: undefined,
  recordOffset: 0,
};

test('the first offset of a topic is charged for the partition map and the topic name', () => {
  const undo = new UndoLog();
  const offsets = new CommittedOffsets(undo);
  const topic = 't'.repeat(249);
  offsets.set('g', topic, 0, OFFSET);
  const { bytes } = offsets;
  const { position } = undo;
  assert.ok(bytes >= 780);
  offsets.set('g', topic, 1, OFFSET);
  assert.equal(offsets.bytes, bytes + 250);
  for (const partition of [0, 1]) offsets.delete('g', topic, partition);
  assert.equal(offsets.bytes, 0);
  undo.rollBackTo(position);
  assert.equal(offsets.bytes, bytes);
  undo.rollBackTo(0);
  assert.equal(offsets.bytes, 0);
});

test('the first offset of a transaction is charged for all enclosing maps', () => {
  const undo = new UndoLog();
  const pending = new TransactionalOffsets(undo);
  pending.set({ producerId: 1, producerEpoch: 0 }, 'g', 'orders', 0, OFFSET);
  const { bytes } = pending;
  const { position } = undo;
  assert.ok(bytes >= 1_200);
  pending.end(1);
  assert.equal(pending.bytes, 0);
  undo.rollBackTo(position);
  assert.equal(pending.bytes, bytes);
  undo.rollBackTo(0);
  assert.equal(pending.bytes, 0);
});
