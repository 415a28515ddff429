import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { OffsetLedger } from './offset-ledger.ts';

const p0 = { topic: 't', partition: 0 };
const p1 = { topic: 't', partition: 1 };

describe('OffsetTracker', () => {
  it('returns offsets that are resolved but not committed', () => {
    const ledger = new OffsetLedger(0);
    ledger.resolve(p0, 5);
    ledger.resolve(p1, 7);
    ledger.committed([{ ...p0, offset: 5 }], 1);
    assert.deepEqual(ledger.uncommitted(), [{ ...p1, offset: 7 }]);
    ledger.resolve(p0, 6);
    assert.deepEqual(ledger.uncommitted([p0]), [{ ...p0, offset: 6 }]);
  });

  it('keeps an offset uncommitted if it was resolved during a commit', () => {
    const ledger = new OffsetLedger(0);
    ledger.resolve(p0, 5);
    const offsets = ledger.uncommitted();
    ledger.resolve(p0, 6);
    ledger.committed(offsets, 1);
    assert.deepEqual(ledger.uncommitted(), [{ ...p0, offset: 6 }]);
  });

  it('reports a lower offset after a seek', () => {
    const ledger = new OffsetLedger(0);
    ledger.resolve(p0, 5);
    ledger.committed(ledger.uncommitted(), 1);
    ledger.resolve(p0, 2, 0);
    assert.deepEqual(ledger.uncommitted(), [{ ...p0, offset: 2 }]);
  });

  it('drops a revoked partition', () => {
    const ledger = new OffsetLedger(0);
    ledger.resolve(p0, 5);
    ledger.forget([p0]);
    ledger.committed([{ ...p0, offset: 5 }], 1);
    assert.deepEqual(ledger.uncommitted(), []);
  });

  it('is due after the configured message count or interval', () => {
    const ledger = new OffsetLedger(100);
    ledger.resolve(p0, 3, 3);
    assert.equal(ledger.due(null, null, 10_000), false);
    assert.equal(ledger.due(null, 4, 10_000), false);
    assert.equal(ledger.due(null, 3, 100), true);
    assert.equal(ledger.due(50, null, 149), false);
    assert.equal(ledger.due(50, null, 150), true);
    ledger.committed(ledger.uncommitted(), 150);
    assert.equal(ledger.due(50, 3, 151), false);
  });
});
