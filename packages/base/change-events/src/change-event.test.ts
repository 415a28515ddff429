import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ChangeEvent, formatSequence } from './change-event.ts';
import { isEnvelope } from './envelope.ts';
import { toEventHeaders } from './headers.ts';

const PLACEHOLDER = '__debezium_unavailable_value';

function read(value: unknown, headers: Readonly<Record<string, string>> = {}): ChangeEvent {
  const find = (name: string) => (name in headers ? Buffer.from(headers[name]!) : undefined);
  return new ChangeEvent({ schema: undefined, value }, toEventHeaders(find));
}

it('distinguishes an envelope from a row with columns of the same names', () => {
  for (const envelope of [
    { op: 't' },
    { op: 'c', before: null, after: { id: 1 } },
    { op: 'd', before: null, after: null, source: {}, added: 1 },
  ])
    assert.ok(isEnvelope(envelope), JSON.stringify(envelope));
  for (const row of [
    { id: 1, op: 'd', before: {}, after: {} },
    { id: 1, op: 'd', source: {} },
    { op: 'u', before: 'a', after: 'b' },
    { op: 'c', source: 'ads' },
    { op: 'view', ts_ms: 1 },
  ])
    assert.deepEqual(read(row).after, row);
});

it('rejects an unknown operation, and an update without a row', () => {
  assert.throws(() => read({ op: 'x', after: {} }), /the operation c, r, u, d or t/);
  assert.throws(() => read({ op: 'u', after: null }), /a row in the field "after"/);
});

it('takes a placeholder for a value if the header or the operation says so', () => {
  const after = { note: PLACEHOLDER };
  assert.deepEqual(read({ op: 'u', after }).unavailable, ['note']);
  assert.deepEqual(read({ op: 'c', after }, { '__debezium.oldkey': '{}' }).unavailable, ['note']);
  assert.deepEqual(read({ op: 'u', after }, { '__moldau.unavailable': '[]' }).unavailable, []);
  assert.deepEqual(read({ op: 'c', after }).unavailable, []);
  assert.deepEqual(read({ op: 'r', after }).unavailable, []);
});

it('reads the position that the source has written', () => {
  const source = { connector: 'postgresql', lsn: 30, sequence: formatSequence(20, 30) };
  const positionOf = (op: string) => read({ op, after: {}, source, ts_ms: 5 }).position;
  assert.deepEqual(positionOf('u'), { previousLsn: 20, lsn: 30, sentAtMs: 5 });
  assert.deepEqual(positionOf('r'), { previousLsn: 30, lsn: 0, sentAtMs: 5 });
});

it('takes a time or a position that is an object for unknown', () => {
  const hostile = { valueOf: 1, toString: 1 };
  const source = { connector: 'postgresql', lsn: hostile, sequence: hostile, ts_ms: [hostile] };
  const event = read({ op: 'u', after: {}, source, ts_ms: hostile });
  assert.deepEqual(event.position, { previousLsn: 0, lsn: Number.NaN, sentAtMs: Number.NaN });
  assert.equal(event.committedAtMs, Number.NaN);
});

it('reads a column of any depth, and one that is named __proto__', () => {
  const deep = `${'['.repeat(50_000)}1${']'.repeat(50_000)}`;
  const after: unknown = JSON.parse(`{"deep":${deep},"__proto__":"${PLACEHOLDER}"}`);
  assert.deepEqual(read({ op: 'u', after }).unavailable, ['__proto__']);
});

it('lists a column once, however often the header repeats it', () => {
  const event = read({ op: 'u', after: { note: 1 } }, { '__moldau.unavailable': '["note","note"]' });
  assert.deepEqual(event.unavailable, ['note']);
});
