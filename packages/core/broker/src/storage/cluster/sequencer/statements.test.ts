// Tier: ci, because it needs PostgreSQL.
// Journal statements must take linear time, even if PostgreSQL's statistics say that the journal is empty.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';

import type { SqlValue } from '../../postgres/database.ts';
import { migrate } from '../../postgres/migrate.ts';
import { openPostgres } from '../../postgres/postgres-database.ts';
import { testDatabase } from '../../../../test-support/test-database.ts';
import { range } from '../../../../test-support/storage/log-fixture.ts';
import { JOURNAL, READ_JOURNAL_BYTES, MATERIALIZE } from './statements.ts';

const WRITER = '00000000-0000-0000-0000-000000000001';
const COMMITS = 500;
const FILL = `insert into journal select '${WRITER}', turn, '{}', '', repeat('x', 1000)::bytea from generate_series(1, ${COMMITS}) as turn`;

const real = await testDatabase('statements');

it('journal statements do not use a quadratic plan', { skip: real.missing }, async (t) => {
  const database = await openPostgres({ url: real.url, clock: new NodeClock() });
  t.after(() => database.close().then(() => real.drop()));
  await migrate(database);
  for (const text of [FILL, 'delete from journal', 'vacuum analyze journal', FILL])
    await database.query({ name: '', text });
  const fencingTokens = range(1, COMMITS + 1);
  const writers = fencingTokens.map(() => WRITER);
  const noRows = [...range(0, 12).map(() => []), new Uint8Array(0), [], [], [], 1, []];
  const calls = new Map<typeof JOURNAL, SqlValue[]>([
    [JOURNAL, [WRITER, COMMITS, 1e9]],
    [READ_JOURNAL_BYTES, [writers, fencingTokens, fencingTokens, fencingTokens]],
    [MATERIALIZE, [WRITER, fencingTokens, ...noRows]],
  ]);
  for (const [{ name, text }, values] of calls) {
    const plan = JSON.stringify(await database.query({ name: '', text: `explain analyze ${text}` }, values));
    const steps = Array.from(
      plan.matchAll(/rows=([\d.]+) loops=(\d+)/g),
      ([, rows, loops]) => Number(rows) * Number(loops),
    );
    assert.equal(Math.max(...steps), COMMITS, name);
  }
});
