import assert from 'node:assert/strict';
import { it } from 'node:test';
import { StateDatabase } from '../state/state-database.ts';
import { Store } from '../state/store.ts';
import { ValueFormat } from '../state/value-format.ts';
import type { BackfillState, Forward, Node, TaskContext } from '../topology/node.ts';
import { withBackfill } from './backfill.ts';
import { storeLookup, type TableNode } from './tables.ts';

it('passes each row once although the table changes on both sides of the scan', () => {
  const store = new Store(new StateDatabase(), 'rows/0');
  const backfills = new Map<string, BackfillState>([['sum', { state: 'scanning', from: '' }]]);
  // A full step ends after each row.
  const context = {
    backfills,
    now: 1000,
    isStepFull: true,
    store: () => store,
    remember() {},
    requestResume() {},
    isolate: (_store: Store, key: unknown, value: unknown, time: number, work: Forward) =>
      work(key, value, time),
  } as unknown as TaskContext;
  const lookup = () => storeLookup(context, { name: 'rows', kind: 'a table', values: ValueFormat.PLAIN });
  const table = { roots: ['rows'], lookup } as unknown as TableNode;
  let sum = 0;
  const add: Forward = (_key, value, _time, old) => void (sum += Number(value) - Number(old));
  const node: Node = { label: 'sum', parents: [table], create: () => ({ inputs: [add] }) };
  const operator = withBackfill(node, table, 'sum').create(context, undefined);
  const change = (key: string, value: number): void => {
    const old = store.get(store.keyOf(key))?.value ?? null;
    store.put(store.keyOf(key), { value, timestamp: 0 }, context);
    operator.inputs[0]!(key, value, 0, old);
  };

  for (const key of ['a', 'b', 'c']) change(key, 1);
  operator.resume!();
  change('a', 10);
  change('b', 200);
  assert.equal(sum, 10);
  while (backfills.get('sum')!.state === 'scanning') operator.resume!();
  change('d', 3000);
  assert.equal(sum, 3211);
});
