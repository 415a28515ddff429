import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Ledger, decodeValue, encodeValue } from './ledger.ts';

describe('Ledger', () => {
  it('reports records that were acknowledged but not seen', () => {
    const ledger = new Ledger(2, 100);
    for (const sequence of [0, 7, 8, 99]) ledger.acknowledge(1, sequence);
    for (const sequence of [0, 8, 8, 9]) ledger.markSeen(1, sequence);
    ledger.markSeen(0, 7);
    assert.deepEqual(ledger.missing(), [
      { producer: 1, sequence: 7 },
      { producer: 1, sequence: 99 },
    ]);
    assert.deepEqual([ledger.acknowledged, ledger.seen, ledger.repeated], [4, 4, 1]);
  });

  it('rejects records that were never sent', () => {
    assert.throws(() => new Ledger(1, 10).markSeen(0, 10), RangeError);
    assert.throws(() => new Ledger(1, 10).markSeen(1, 0), RangeError);
  });

  it('round-trips the record identity through the value', () => {
    assert.deepEqual(decodeValue(encodeValue(3, 4_000_000_000, 100)), {
      producer: 3,
      sequence: 4_000_000_000,
    });
    assert.equal(encodeValue(1, 2, 100).length, 100);
  });
});
