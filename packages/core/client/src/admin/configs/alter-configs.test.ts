import assert from 'node:assert/strict';
import { test } from 'node:test';
import { applyOperation } from './alter-configs.ts';

test('applies set, delete, append and subtract for brokers without IncrementalAlterConfigs', () => {
  const values = new Map<string, string | null>([
    ['list', 'a,b'],
    ['gone', '1'],
    ['kept', '2'],
  ]);
  const [set, remove, append, subtract] = [0, 1, 2, 3];
  applyOperation(values, { name: 'new', configOperation: set, value: '3' });
  applyOperation(values, { name: 'gone', configOperation: remove, value: null });
  applyOperation(values, { name: 'list', configOperation: append, value: 'c,a' });
  applyOperation(values, { name: 'list', configOperation: subtract, value: 'b' });
  assert.deepEqual(Object.fromEntries(values), { list: 'a,c', kept: '2', new: '3' });
});

test('a list operation starts from the inherited value', () => {
  const [, , append, subtract] = [0, 1, 2, 3];
  const values = new Map<string, string | null>();
  applyOperation(values, { name: 'cleanup.policy', configOperation: append, value: 'compact' }, 'delete');
  assert.equal(values.get('cleanup.policy'), 'delete,compact');
  applyOperation(values, { name: 'other', configOperation: subtract, value: 'b' }, 'a,b');
  assert.equal(values.get('other'), 'a');
});
