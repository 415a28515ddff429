import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from './changes.ts';
import { UTC } from './column-values.ts';
import { groupRows, type RowOptions, TablePlan } from './rows.ts';
import type { TableDefinition } from './table-definition.ts';

const ACTIONS = { w: 'write', d: 'delete', t: 'truncate' } as const;

/** Groups changes such as `w1`, which writes the key 1, for a table whose key has the type. */
function group(changes: string, type = 'int4', column: object = {}): string {
  const id = { name: type, modifier: -1, array: false, generated: null, isDeterministic: true, ...column };
  const table = { columns: new Map([['id', id]]) } as unknown as TableDefinition;
  const plan = new TablePlan(table, { zone: UTC } as RowOptions);
  const texts = changes.split(' ');
  const rows = texts.map((text) => {
    const action = ACTIONS[text[0] as keyof typeof ACTIONS];
    const key: Change['key'] = new Map(
      text === 't' ? [] : [['id', { schema: undefined, value: text.slice(1) }]],
    );
    return plan.encode({ table: 'orders', action, key, fields: new Map() });
  });
  const groups = groupRows(rows, new Set()).map((each) =>
    each.map((row) => texts[rows.indexOf(row)]).join(' '),
  );
  return groups.join(' | ');
}

test('a write joins an earlier statement, but passes neither a change of its row nor a truncate', () => {
  assert.equal(group('w1 d2 w3 w2'), 'w1 w3 | d2 | w2');
  assert.equal(group('w1 t w2 t'), 'w1 | t | w2 | t');
});

test('a write stays after the delete of a key that PostgreSQL considers equal', () => {
  const uuid = '0a1b2c3d-0000-4000-8000-00000000000';
  for (const [type, other, deleted, written, column] of [
    ['numeric', '2', '1.0', '1.00'],
    ['uuid', `${uuid}2`, `${uuid}1`, `{${uuid.toUpperCase()}1}`],
    ['jsonb', '2', '{"a":1,"b":2}', '{"b":2,"a":1}'],
    ['user-defined', 'bob', 'Ann', 'ann'],
    ['text', 'bob', 'Ann', 'ann', { isDeterministic: false }],
  ] as const)
    assert.equal(
      group(`w${other} d${deleted} w${written}`, type, column),
      `w${other} | d${deleted} | w${written}`,
    );
});
