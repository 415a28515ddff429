// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { SeededRandom } from '@moldau/runtime/simulated';
import { parseConnectionUrl } from '../../database/connection-url.ts';
import { PostgresDatabase, type Query } from '../../database/postgres-database.ts';
import { groupRows, type Row } from '../rows.ts';
import { readTable } from '../table-definition.ts';
import { writeGroups } from '../write-groups.ts';
import { HotRows } from './hot-rows.ts';

const testDb = await testDatabase('hot_rows');
after(() => testDb.drop());

function toRow(action: Row['action'], id: number, value = 0): Row {
  const values = { truncate: [], delete: [id], update: [id, value], write: [id, value, value] }[action].map(
    String,
  );
  const columns = ['id', 'a', 'b'].slice(0, values.length);
  const identity = action === 'truncate' ? undefined : String(id);
  return {
    table: 'items',
    action,
    columns,
    keyCount: Math.min(1, values.length),
    values,
    identity,
    isOrdered: false,
  };
}

function restart(reason: string): never {
  throw new Error(reason);
}

/** Writes the batches in one transaction. Returns the table, and how many rows were updated. */
async function write(t: TestContext, batches: readonly (readonly Row[] | string)[], hotRows?: HotRows) {
  const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
  t.after(() => database.close());
  return await database.use(async (outer) => {
    const query: Query = (text, values) =>
      outer(['begin', 'commit'].includes(text) ? 'select' : text, values);
    await outer('begin; create table items (id int primary key, a int, b int check (b >= 0))');
    for (const rows of batches) {
      if (typeof rows === 'string') {
        await query(rows);
        continue;
      }
      const plans = new Map([['items', { existing: await readTable(query, 'items') }]]);
      const held = await hotRows?.hold(query, rows, plans, new Set());
      const due = rows.filter((row) => held?.rows.has(row) !== true);
      await writeGroups(query, groupRows(due, new Set()), plans, 'upsert');
      held?.keep();
    }
    await hotRows?.writeAll(query);
    const { rows } = await query(`select array(select t::text from items t order by id) as items,
      pg_stat_get_xact_tuples_updated('items'::regclass)::int as updates`);
    await outer('rollback');
    return rows[0]!;
  });
}

void describe('HotRows', { skip: testDb.missing }, () => {
  const limits = { startRows: 0, maxKeys: 100, maxChars: 1e6 };

  void test('writes a row twice, however many batches change it', async (t) => {
    const batches = Array.from({ length: 20 }, (_, value) => [toRow('write', 1, value)]);
    assert.deepEqual(await write(t, batches, new HotRows(restart, limits)), {
      items: ['(1,19,19)'],
      updates: 1,
    });
  });

  void test('keeps the value of a column that a later write lacks', async (t) => {
    const partial: Row = { ...toRow('update', 1, 9), action: 'write' };
    const batches = [[toRow('write', 1, 1)], [toRow('write', 1, 2)], [partial]];
    assert.deepEqual((await write(t, batches, new HotRows(restart, limits)))['items'], ['(1,9,2)']);
  });

  for (const seed of [1, 2, 3])
    void test(`gives the same table as direct writes (seed ${seed})`, async (t) => {
      const random = new SeededRandom(seed);
      const actions = [
        ...Array<Row['action']>(40).fill('write'),
        'update',
        'update',
        'delete',
        'delete',
        'truncate',
      ] as const;
      const batches = Array.from({ length: 40 }, () =>
        Array.from({ length: 4 }, () =>
          toRow(actions[random.integer(actions.length)]!, random.integer(12), random.integer(1000)),
        ),
      );
      const direct = await write(t, batches);
      const held = await write(
        t,
        batches,
        new HotRows(restart, { startRows: 8, maxKeys: 10, maxChars: 1000 }),
      );
      assert.deepEqual(held['items'], direct['items']);
      assert.ok(held['updates'] < direct['updates']);
    });

  void test('starts the round again if a held row does not fit', async (t) => {
    const first = [toRow('write', 1)];
    const altered = [first, first, 'alter table items drop b'];
    await assert.rejects(write(t, altered, new HotRows(restart, limits)), /was altered/);
    await assert.rejects(
      write(t, [first, [toRow('write', 1, -1)]], new HotRows(restart, limits)),
      /does not fit/,
    );
  });
});
