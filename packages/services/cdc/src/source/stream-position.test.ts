import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { parseOffset, StreamPosition } from './stream-position.ts';

const HISTORY = { system: '1', timeline: 1 };
/** The transaction has started before the previous one has committed, at LSN 8. */
const LSNS = [7, 9, 9, 9, 12];

test('each change is admitted once, wherever two restarts interrupt its transaction', () => {
  for (let first = 0; first <= LSNS.length; first++)
    for (let second = 0; second <= LSNS.length; second++) {
      let offset = new StreamPosition(8, undefined, HISTORY).toOffset();
      const admitted = [];
      for (const count of [first, second, LSNS.length]) {
        const stored = parseOffset(offset);
        const position = new StreamPosition(stored.lsn!, stored.partial, HISTORY);
        position.begin(700);
        for (const [index, lsn] of LSNS.slice(0, count).entries())
          if (position.admit(lsn)) admitted.push(index);
        offset = position.toOffset();
      }
      assert.deepEqual(admitted, [...LSNS.keys()]);
    }
});

test('a keepalive moves the position only forward, and only between transactions', () => {
  const position = new StreamPosition(8, undefined, HISTORY);
  position.advance(5);
  position.begin(700);
  position.advance(20);
  assert.equal(position.lsn, 8);
  position.commit(13);
  position.advance(20);
  assert.equal(position.lsn, 20);
});

test('an offset of Debezium resumes after one change, with the low 32 bits of the transaction id', () => {
  const stored = parseOffset({ lsn_commit: 5, lsn_proc: 9, txId: 2 ** 32 + 3, messageType: 'UPDATE' });
  assert.deepEqual(stored.partial, { xid: 3, lsn: 9, count: 1 });
  assert.equal(stored.highestLsn, 9);
});

test('a snapshot of Debezium is interrupted unless it has completed', () => {
  assert(parseOffset({ lsn: 5, snapshot: 'INITIAL' }).isInSnapshot);
  assert(!parseOffset({ lsn: 5, snapshot: 'INITIAL', snapshot_completed: true }).isInSnapshot);
});

test('a malformed offset is rejected', () => {
  for (const offset of [{}, { lsn: '5' }, { lsn: -1 }, { lsn: 5, txId: 0.5 }])
    assert.throws(() => parseOffset(offset), ConnectorFailure);
});

test('a restart skips no change of another transaction, even at the LSNs that it has published', () => {
  const position = new StreamPosition(8, { xid: 700, lsn: 9, count: 1 }, HISTORY);
  position.begin(701);
  assert(position.admit(7));
});

test('an offset no longer names a split transaction that had no further change', () => {
  const position = new StreamPosition(8, { xid: 700, lsn: 9, count: 1 }, HISTORY);
  position.begin(700);
  assert(!position.admit(9));
  position.commit(13);
  position.begin(701);
  position.admit(14);
  assert.deepEqual(parseOffset(position.toOffset()).partial, { xid: 701, lsn: 14, count: 1 });
});
