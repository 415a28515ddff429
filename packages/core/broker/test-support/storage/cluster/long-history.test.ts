// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { testDatabase } from '../../test-database.ts';
import { LongHistory } from './long-history.ts';

const OBJECTS = 20_000;
const PARTITIONS = 4;
/** A fifth of the time index of one partition, which is the shortest history that a statement could scan. */
const MAX_ROWS = 250;

const server = await testDatabase('long_history');
after(() => server.drop());

it('reads few rows in each statement when the history is long', { skip: server.missing }, async () => {
  await using history = await LongHistory.load(server.url, OBJECTS, PARTITIONS);
  const scans = new Set<string>();
  // PostgreSQL may switch a prepared statement to its generic plan.
  for (const plan of ['force_custom_plan', 'force_generic_plan']) {
    history.database.planCacheMode = plan;
    for (const operation of Object.keys(history.operations)) {
      const costs = await history.measure(operation);
      assert(
        costs.some(({ buffers }) => buffers > 0),
        operation,
      );
      for (const { name, rows } of costs)
        if (rows > MAX_ROWS) scans.add(`${operation}, ${plan}: ${name} read ${rows} rows`);
    }
  }
  assert.deepEqual([...scans], []);
});
