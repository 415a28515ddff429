import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RowLedger } from './row-ledger.ts';

const AT = { place: 'a', timeMs: 1, xid: null };

const list = (ledger: RowLedger): string[] =>
  Array.from(ledger.differences('topic'), ({ kind, key, columns }) => [kind, key, ...columns].join(' '));

test('finds missing, stale and extra rows, unless they have changed since', () => {
  using ledger = new RowLedger();
  for (const key of ['1', '3', '4']) ledger.put(key, { v: key }, AT);
  ledger.watch([]);
  for (const key of ['1', '2', '3']) ledger.addRow('table', key, { v: '1', added: null });
  assert.deepEqual(list(ledger), ['missing 2', 'stale 3 v', 'extra 4']);
  ledger.put('3', null, AT);
  assert.deepEqual(list(ledger), ['missing 2', 'extra 4']);
  ledger.truncate(AT);
  assert.deepEqual(list(ledger), []);
});

test('ignores a delete that was streamed before it became visible', () => {
  using ledger = new RowLedger();
  ledger.put('1', null, { ...AT, xid: 7 });
  ledger.put('1', null, AT);
  ledger.watch([7]);
  ledger.addRow('table', '1', {});
  assert.deepEqual(list(ledger), []);
});

test('keeps an unavailable value, and reports one that the topic no longer has', () => {
  using ledger = new RowLedger();
  const row = { large: 'x'.repeat(100) };
  ledger.put('1', row, AT);
  for (const key of ['1', '2']) ledger.put(key, { large: 'placeholder' }, AT, ['large']);
  ledger.watch([]);
  for (const key of ['1', '2']) ledger.addRow('table', key, row);
  assert.deepEqual(list(ledger), ['stale 2 large']);
});

test('takes the latest place of a key, which the delete of a former key does not remove', () => {
  using ledger = new RowLedger();
  for (const key of ['1', '2']) {
    ledger.put(key, { v: 2 }, { ...AT, place: 'b', timeMs: 2 });
    ledger.put(key, { v: 1 }, AT);
    ledger.addRow('table', key, { v: 2 });
  }
  ledger.forget('2', { ...AT, timeMs: 3 });
  ledger.watch([]);
  assert.deepEqual(list(ledger), []);
});

test('counts the equal rows of a table without a key', () => {
  using ledger = new RowLedger();
  for (const change of [1, 1, 1, -1] as const) ledger.count({ v: true }, change, AT);
  ledger.watch([]);
  ledger.addRow('table', undefined, { v: true });
  assert.deepEqual(list(ledger), ['extra {"v":"true"}']);
  ledger.addRow('table', undefined, { v: true });
  assert.deepEqual(list(ledger), []);
});
