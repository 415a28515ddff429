import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { OpenTransactions } from './open-transactions.ts';

test('the oldest transaction without a durable marker determines the first unstable offset', () => {
  const transactions = new OpenTransactions();
  assert.equal(transactions.firstUnstableOffset, undefined);
  transactions.begin(1, 10, 0);
  transactions.begin(2, 14, 0);
  transactions.begin(3, 20, 0);
  transactions.end(2, 14, 21);
  transactions.onDurable(22);
  assert.equal(transactions.firstUnstableOffset, 10);
  transactions.end(1, 10, 22);
  assert.equal(transactions.firstUnstableOffset, 10, 'the marker is appended but not durable');
  assert.equal(transactions.firstOpenOffset, 20);
  transactions.onDurable(22);
  assert.equal(transactions.firstUnstableOffset, 10, 'the marker itself is not durable');
  transactions.onDurable(23);
  assert.equal(transactions.firstUnstableOffset, 20);
});

test('a discard reopens ended transactions and removes newly begun ones', () => {
  const transactions = new OpenTransactions();
  transactions.begin(1, 0, 0);
  transactions.onDurable(1);
  transactions.end(1, 0, 1);
  transactions.begin(1, 2, 0);
  transactions.end(1, 2, 3);
  transactions.discard(1);
  assert.equal(transactions.firstOpenOffset, 0);
  transactions.onDurable(9);
  assert.equal(transactions.firstUnstableOffset, 0);
  transactions.end(1, 0, 9);
  transactions.onDurable(10);
  assert.equal(transactions.firstUnstableOffset, undefined);
});

test('accepts snapshot entries in any order', () => {
  const transactions = new OpenTransactions();
  for (const offset of [30, 10, 20]) transactions.begin(offset, offset, 0);
  assert.equal(transactions.firstOpenOffset, 10);
  transactions.end(10, 10, 40);
  transactions.onDurable(41);
  assert.equal(transactions.firstUnstableOffset, 20);
});

test('memory stays bounded with 100,000 transactions after a hanging one', () => {
  const transactions = new OpenTransactions();
  transactions.begin(0, 0, 0);
  let offset = 1;
  for (let i = 1; i <= 100_000; i++, offset += 2) {
    transactions.begin(i, offset, 0);
    transactions.end(i, offset, offset + 1);
    transactions.onDurable(offset + 2);
  }
  assert(transactions.entryCount < 200, `${transactions.entryCount} entries are retained`);
  assert.equal(transactions.firstUnstableOffset, 0);
});

interface Open {
  readonly producerId: number;
  readonly firstOffset: number;
  endedAt: number | undefined;
}

test('matches a naive list model', () => {
  const action = fc.oneof(
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('begin' as const) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('end' as const), which: fc.nat() }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('durable' as const) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('discard' as const) }) },
  );
  fc.assert(
    fc.property(fc.array(action, { maxLength: 300 }), (actions) => {
      const transactions = new OpenTransactions();
      let model: Open[] = [];
      let end = 0;
      let durable = 0;
      for (const step of actions) {
        const open = model.filter((transaction) => transaction.endedAt === undefined);
        if (step.kind === 'begin') {
          model.push({ producerId: end, firstOffset: end, endedAt: undefined });
          transactions.begin(end, end, 0);
          end += 1;
        } else if (step.kind === 'end' && open.length > 0) {
          const transaction = open[step.which % open.length]!;
          transaction.endedAt = end;
          transactions.end(transaction.producerId, transaction.firstOffset, end);
          end += 1;
        } else if (step.kind === 'durable') {
          durable = end;
          model = model.filter(({ endedAt }) => endedAt === undefined || endedAt >= durable);
          transactions.onDurable(durable);
        } else if (step.kind === 'discard') {
          end = durable;
          model = model.filter(({ firstOffset }) => firstOffset < end);
          for (const transaction of model)
            if (transaction.endedAt !== undefined && transaction.endedAt >= end)
              transaction.endedAt = undefined;
          transactions.discard(end);
        }
        assert.equal(transactions.firstUnstableOffset, model[0]?.firstOffset);
        assert.equal(
          transactions.firstOpenOffset,
          model.find((transaction) => transaction.endedAt === undefined)?.firstOffset,
        );
      }
    }),
    { numRuns: 300 },
  );
});
