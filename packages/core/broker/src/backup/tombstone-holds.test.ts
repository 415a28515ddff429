import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PartitionLog, TombstoneHold } from '../storage/partition-log.ts';
import { TombstoneHolds } from './tombstone-holds.ts';

/** Creates holds with room for 100 bytes, and two logs that are compacted up to offset 20. */
function createHolds() {
  const backup = { firstNeeded: 10 };
  const holds = new TombstoneHolds(() => backup.firstNeeded);
  holds.limitBytes = 100;
  const attached: TombstoneHold[] = [];
  for (let count = 0; count < 2; count++) {
    const log = { compactedBelow: 20, holdTombstones: (hold: TombstoneHold) => void attached.push(hold) };
    holds.attach(log as PartitionLog);
  }
  return { backup, holds, first: attached[0]!, second: attached[1]! };
}

test('keeps the tombstones from the first unread offset on', () => {
  const keeps = createHolds().first.startPass();
  assert.deepEqual([keeps(9, 1), keeps(10, 1)], [false, true]);
});

test('limits the bytes of all logs together, and counts a tombstone once however many passes keep it', () => {
  const { first, second } = createHolds();
  for (let pass = 0; pass < 2; pass++) assert(first.startPass()(15, 60));
  const keeps = second.startPass();
  assert.deepEqual([keeps(15, 41), keeps(16, 40)], [false, true]);
});

test('gives the room of a log to the others once the backup has read its tombstones', () => {
  const { backup, holds, first, second } = createHolds();
  first.startPass()(15, 100);
  for (const firstNeeded of [19, 20]) {
    backup.firstNeeded = firstNeeded;
    holds.releaseUnneeded();
    assert.equal(second.startPass()(25, 100), firstNeeded === 20);
  }
});
