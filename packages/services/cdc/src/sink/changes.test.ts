import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_PLACEHOLDER } from '@moldau/change-events';
import { sinkRecord } from '@moldau/connect/test-support';
import { RecordError, type SinkRecord } from '@moldau/connect/toolkit';
import { type ChangeRules, toChange } from './changes.ts';

const RULES: ChangeRules = {
  tableName: () => 'orders',
  keyMode: 'record_key',
  keyNames: [],
  keyNamesConfig: 'pk.fields',
  includes: () => true,
  deletes: true,
  overwrites: true,
  foldsCase: true,
  replacesNull: false,
};

function convert(record: SinkRecord, rules: Partial<ChangeRules> = {}): [string, object] {
  const { action, key, fields } = toChange(record, { ...RULES, ...rules });
  return [action, Object.fromEntries([...key, ...fields].map(([name, { value }]) => [name, value]))];
}

test('a placeholder neither replaces a stored value nor inserts a partial row', () => {
  const record = sinkRecord(0, { id: 1 }, { id: 1, n: 2, body: DEFAULT_PLACEHOLDER });
  assert.deepEqual(convert(record), ['update', { id: 1, n: 2 }]);
});

test('an excluded field is not written, unless it is the key', () => {
  const record = sinkRecord(0, { id: 0 }, { id: 0, n: 2, secret: 'x' });
  assert.deepEqual(convert(record, { includes: (field) => field === 'n' }), ['write', { id: 0, n: 2 }]);
});

test("only a null gets its schema's default, if the config asks for it, and an undeclared field is kept", () => {
  const fields = ['a', 'b'].map((field) => ({ field, type: 'int32', optional: true, default: 5 }) as const);
  const record = {
    ...sinkRecord(0, { id: 1 }, { a: null, b: 0, c: 1 }),
    valueSchema: { type: 'struct', fields } as const,
  };
  assert.deepEqual(convert(record), ['write', { id: 1, a: null, b: 0, c: 1 }]);
  assert.deepEqual(convert(record, { replacesNull: true }), ['write', { id: 1, a: 5, b: 0, c: 1 }]);
});

test('rejects a record that would delete a row unasked, lose a field or have no key', () => {
  for (const [key, value, rules] of [
    [{ id: 1 }, null, { deletes: false }],
    [{ id: 1 }, { name: 1, Name: 2 }, {}],
    [{ id: 1 }, { ID: 2 }, {}],
    [{ id: null }, { n: 1 }, {}],
    [{}, null, {}],
  ] as const)
    assert.throws(() => convert(sinkRecord(0, key, value), rules), RecordError, JSON.stringify([key, value]));
});
