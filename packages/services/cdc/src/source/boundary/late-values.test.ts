import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ModelTable, PostgresModel } from '../../../test-support/postgres-model.ts';
import { runWithTables } from '../../../test-support/run-with-tables.ts';
import { LateValues } from './late-values.ts';

let version = 1000;

/** Runs one update for each item in one transaction. An update keeps the TOAST value unless it has a body. */
function update(
  model: PostgresModel,
  table: ModelTable,
  id: string,
  ...items: { id?: string; body?: string }[]
) {
  model.transact((writer) => {
    for (const item of items) {
      const old = model.lock(writer, table, id)!.row!;
      model.write(writer, table, old, [item.id ?? id, String(++version), item.body ?? old[2]]);
    }
  });
}

test('no boundary has a value that is newer than its event, or lacks one', async () => {
  for (const [first, second] of [
    [{}, { body: 'later' }],
    [{ id: '7' }, { body: 'later' }],
    [{ id: '7' }, { id: '8' }],
  ] as const)
    for (const fault of [undefined, 'crash'] as const)
      await runWithTables(async (source, { orders }) => {
        const { model, boundaries } = source;
        const reasons: string[] = [];
        source.onStep = (name) => {
          if (name === 'read the visibility' && reasons.length === 0)
            update(model, orders, 'id' in first ? first.id : '1', second);
          if (name !== 'commit') return undefined;
          return reasons.push(boundaries.last!.reason) === 1 ? fault : undefined;
        };
        update(model, orders, '1', first);
        await source.runFor(2000);
        assert.match(reasons[0]!, /large values/);
      });
});

test('a value of a row that has not changed since needs no watermark', () =>
  runWithTables(async (source, { orders }) => {
    const steps: string[] = [];
    source.onStep = (name) => void steps.push(name);
    update(source.model, orders, '1', {});
    await source.runFor(100);
    assert(steps.includes('read a row') && !steps.includes('emit a watermark'));
    source.boundaries.checkCurrent();
  }));

test('boundaries continue for rows that always change again before the source reads them', async () => {
  for (const isReplaced of [false, true])
    await runWithTables(async (source, { orders }) => {
      const { model, boundaries } = source;
      const { count } = boundaries;
      let reads = 0;
      const write = (): void => {
        for (const id of ['1', '2'])
          update(model, orders, id, ...(isReplaced ? [{ body: `b${version}` }] : []), {});
      };
      source.onStep = (name) => {
        if (name === 'read a row') reads++;
        if (name === 'commit' || name === 'read the visibility') write();
        return undefined;
      };
      write();
      await source.runFor(500);
      assert(
        boundaries.count - count >= 5 && reads <= 4,
        `${boundaries.count - count} boundaries, ${reads} reads`,
      );
    });
});

const TABLE = { oid: 1, key: [0] } as never;

function create() {
  const position = { lsn: 0 };
  const plan = { pending: [] as { oid: number }[], additions: 0 };
  const values = new LateValues({
    plan,
    position,
    catalog: { emitWatermark: () => position.lsn + 10 },
  } as never);
  const read = (id: number, body = 'text'): void =>
    values.onRead(TABLE, { row: [String(id), body], columns: [1], missing: [], isExact: false });
  const find = (id: number) => values.find(TABLE, [String(id), undefined], [1])?.[1];
  const settle = (messages?: object[]) => values.settle({ lookAhead: async () => messages as never });
  return { position, plan, values, read, find, settle };
}

test('a doubt ends when the stream up to a watermark has no change of that value', async () => {
  const change = (kind: string, row?: unknown[], old?: unknown[]) => ({ kind, oid: 1, row, old });
  for (const [messages, isInDoubt] of [
    [undefined, true],
    [[change('update', ['1', undefined]), change('update', ['2', 'other']), { kind: 'commit' }], false],
    [[change('delete', undefined, ['1', null])], false],
    [[change('update', ['1', null])], true],
    [[change('delete', undefined, ['1', null]), change('insert', ['1', 'other'])], true],
    [[change('update', ['1', undefined], ['2', null])], true],
    [[{ kind: 'truncate', oids: [1] }], true],
    [[{ kind: 'relation', relation: { oid: 1 } }], true],
  ] as [object[] | undefined, boolean][]) {
    const { position, values, read, settle } = create();
    read(1);
    await settle(messages);
    assert.equal(values.isInDoubt, isInDoubt, JSON.stringify(messages));
    position.lsn = 10;
    assert.equal(values.isInDoubt, false);
  }
});

test('a kept value is not used once its table can have changed without the stream', () => {
  const { plan, values, read, find } = create();
  read(1);
  assert.equal(find(1), 'text');
  plan.additions++;
  assert.equal(find(1), undefined);
  plan.pending.push({ oid: 1 });
  read(1);
  assert.equal(find(1), undefined);
  plan.pending.pop();
  read(1);
  values.observe({ kind: 'relation', relation: { oid: 1 } } as never);
  assert.deepEqual([find(1), values.isInDoubt], [undefined, true]);
});

test('the stream updates the kept values, and a new key takes only those that are not in doubt', () => {
  const { values, read, find } = create();
  const apply = (kind: string, row?: unknown[], old?: unknown[]): void =>
    values.observe({ kind, oid: 1, row, old } as never);
  read(1);
  apply('update', ['2', undefined], ['1', null]);
  assert.deepEqual([find(1), find(2), values.isInDoubt], [undefined, undefined, false]);
  apply('insert', ['3', 'inserted']);
  apply('update', ['4', undefined], ['3', null]);
  assert.deepEqual([find(3), find(4)], [undefined, 'inserted']);
  apply('update', ['4', null]);
  assert.equal(find(4), null);
  apply('delete', undefined, ['4', null]);
  assert.equal(find(4), undefined);
});

test('the limits drop values and rows, but not their doubts', async () => {
  const { position, values, read, find, settle } = create();
  read(1, 'x'.repeat(17 * 2 ** 20));
  assert.deepEqual([find(1), values.isInDoubt], [undefined, true]);
  for (let id = 2; id <= 10_001; id++) read(id);
  await settle([]);
  assert.deepEqual([find(2), values.isInDoubt], [undefined, true]);
  // A later doubt does not extend the wait for the dropped ones.
  position.lsn = 10;
  read(1);
  await settle([]);
  assert.equal(values.isInDoubt, false);
});
