import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RowReader } from '../server/database.ts';
import { TableReader } from './table-reader.ts';

const ROWS = Array.from({ length: 40 }, (_, id) => [String(id)]);
const table = (column: object = {}) =>
  ({ key: [0], columns: [{ name: 'id', typeOid: 23, ...column }] }) as never;

/** A page ends after `fitting` rows, as if they had reached its limit of bytes. */
function createReader(fitting: number): TableReader {
  const readAfter: RowReader['readAfter'] = async (_table, key, limits) => {
    const rows = ROWS.slice(Number(key?.[0] ?? -1) + 1).slice(0, limits.rows);
    return { rows: rows.slice(0, fitting), bytes: 1, isCut: rows.length > fitting };
  };
  return new TableReader({ readAfter } as RowReader);
}

test('continues after a chunk whose large rows have made it short', async () => {
  const rows = [];
  for await (const chunk of createReader(3).readAll(table())) rows.push(...chunk.rows);
  assert.deepEqual(rows, ROWS);
});

test('starts again at the first row if the key has changed since the stored cursor', async () => {
  const { cursor } = await createReader(3).readChunk(table(), undefined);
  const readFirst = async (column: object) =>
    (await createReader(3).readChunk(table(column), cursor)).rows[0];
  assert.deepEqual(await readFirst({}), ['3']);
  for (const column of [{ name: 'other' }, { typeOid: 25 }]) assert.deepEqual(await readFirst(column), ['0']);
});
