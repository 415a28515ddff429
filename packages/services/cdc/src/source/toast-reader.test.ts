import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RetriableError } from '@moldau/connect/toolkit';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { TableChangedError } from './server/database.ts';
import { Visibility } from './server/visibility.ts';
import { ToastReader } from './toast-reader.ts';

const XID = 700;
const ID = { name: 'id', typeOid: 23 };
const BODY = { name: 'body', typeOid: 25 };
const STREAMED = { oid: 1, key: [0], columns: [ID, BODY] };

/** The table has the value `new` once the streamed transaction is visible, and `old` before. */
function createReader(visibleAtMs = 0) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock } = scheduler;
  const startMs = clock.monotonic();
  const isVisible = (): boolean => clock.monotonic() - startMs >= visibleAtMs;
  const server = { table: STREAMED, hasRow: true };
  const connection = {
    readVisibility: async () => new Visibility(`0:${XID + 1}:${isVisible() ? '' : XID}`),
    describeTable: async () => server.table,
    async readRow(table: object, _key: unknown, names: readonly string[]) {
      if (table !== server.table) throw new TableChangedError('The table was altered.');
      return server.hasRow ? names.map(() => (isVisible() ? 'new' : 'old')) : undefined;
    },
  };
  const database = { openReader: async () => connection };
  const reader = new ToastReader({ database, clock, lateValues: { find() {}, onRead() {} } } as never);
  const body = { columns: [1], required: [] };
  const readBody = async () =>
    (await scheduler.run(reader.complete(STREAMED as never, ['1', undefined], body, XID)))[1];
  return { server, readBody };
}

test('reads a value only once its transaction is visible, and reports a commit that keeps waiting', async () => {
  assert.equal(await createReader(500).readBody(), 'new');
  await assert.rejects(createReader(Infinity).readBody(), RetriableError);
});

test('keeps the placeholder instead of a null if the row is gone', async () => {
  const { server, readBody } = createReader();
  server.hasRow = false;
  assert.equal(await readBody(), undefined);
});

test('reads an altered table again, unless its key or the column now has another meaning', async () => {
  for (const [table, expected] of [
    [{ columns: [ID, BODY, { name: 'added', typeOid: 25 }] }, 'new'],
    [{ columns: [ID, { ...BODY, typeOid: 17 }] }, undefined],
    [{ columns: [{ ...ID, name: 'other' }, BODY] }, undefined],
    [{ key: [0, 1] }, undefined],
  ] as const) {
    const { server, readBody } = createReader();
    await readBody();
    server.table = { ...STREAMED, ...(table as object) };
    assert.equal(await readBody(), expected, JSON.stringify(table));
  }
});
