// Tier: ci, because it needs PostgreSQL.
//
// The simulations replace the cluster's SQL with a model. This test runs the same generated operations on the
// model and on PostgreSQL, and compares each result.
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import { shortOrLong } from '@moldau/runtime/test-support';
import { append, type PartitionRows, readChanges } from '../../../src/metadata/postgres/metadata-tables.ts';
import { PostgresErasureTables } from '../../../src/storage/cluster/maintenance/erasure-tables.ts';
import { MAX_OBJECTS } from '../../../src/storage/cluster/maintenance/garbage-tables.ts';
import { PostgresMaintenance } from '../../../src/storage/cluster/maintenance/maintenance.ts';
import { PostgresOwnership } from '../../../src/storage/cluster/ownership/postgres-ownership.ts';
import { PostgresSequencer } from '../../../src/storage/cluster/sequencer/postgres-sequencer.ts';
import type { Database, SqlValue } from '../../../src/storage/postgres/database.ts';
import { TOKEN_RANGE } from '../../../src/storage/postgres/journal-schema.ts';
import { migrate } from '../../../src/storage/postgres/migrate.ts';
import { openPostgres } from '../../../src/storage/postgres/postgres-database.ts';
import { FIRST_SWARM_SEED, Swarm } from '../../simulation/swarm.ts';
import { testDatabase } from '../../test-database.ts';
import { range, TOPIC_ID } from '../log-fixture.ts';
import { SimulatedDatabase } from './simulated-database.ts';
import { SimulatedSequencer } from './simulated-sequencer.ts';
import { DAY_MS, SESSION, TableOperations, type Tables } from './table-operations.ts';

const SEEDS = shortOrLong(2, 4);
const STEPS = 800;

const real = await testDatabase('table_operations');

describe('the simulated tables', { skip: real.missing }, () => {
  let database: Database;
  let sequencer: PostgresSequencer;
  const sql = async (text: string, ...values: SqlValue[]): Promise<void> => {
    await database.query({ name: '', text }, values);
  };
  before(async () => {
    database = await openPostgres({ url: real.url, clock: new NodeClock() });
    await migrate(database);
    sequencer = new PostgresSequencer(database);
  });
  after(async () => {
    sequencer.close();
    await database.close();
    await real.drop();
  });

  async function emptyPostgres(writers: readonly string[]): Promise<Tables> {
    await sql(`truncate partitions, writers, journal, batches, objects, snapshots, aborted_transactions,
      acknowledged_ends, object_checks, time_index, grace_restarts, erasures, sessions, ownership cascade`);
    await sql('insert into ownership default values');
    await sql('insert into writers (id) select unnest($1::uuid[])', writers);
    await sql('update fencing_tokens set turn = 0, turn_range = 0');
    await sql(`insert into sessions values ($1, '', '', '', 0, '{}', '', now())`, SESSION);
    await sql('alter table partitions alter column id set minvalue 0 restart with 0');
    const change = async (kind: keyof PartitionRows, partition: number, epoch: number): Promise<void> => {
      const rows = { added: [], raised: [], deleted: [], [kind]: [{ topicId: TOPIC_ID, partition, epoch }] };
      const { end } = await readChanges(database, Number.MAX_SAFE_INTEGER);
      await append(database, end, { version: end.version + 1, id: 'change' }, '[]', rows, 60_000);
    };
    return {
      sequencer,
      maintenance: new PostgresMaintenance(database),
      erasure: new PostgresErasureTables(database),
      ownership: new PostgresOwnership(database),
      lead: (partition, epoch) => change(epoch === 0 ? 'added' : 'raised', partition, epoch),
      remove: (partition, epoch) => change('deleted', partition, epoch),
      now: () => Date.now(),
      passDay: () =>
        sql(`with aged as (update erasures set since = since - interval '24 hours', claimed = claimed - interval '24 hours')
          update objects set since = since - interval '24 hours';
          update grace_restarts set marked_since = marked_since - interval '24 hours', at = at - interval '24 hours'`),
    };
  }

  for (const seed of range(FIRST_SWARM_SEED, FIRST_SWARM_SEED + SEEDS)) {
    it(`return the same results as PostgreSQL for seed ${seed}`, async () => {
      // PostgreSQL may return any of the deletable objects, so that limit must not be reached.
      using _limits = new Swarm(seed, [MAX_OBJECTS.name]).shrinkLimits();
      const [model, simulated] = emptyModel();
      const operations = new TableOperations(model, new SeededRandom(seed));
      const postgres = await emptyPostgres(operations.writers);
      const readTokens = async (): Promise<number[]> => {
        const states = await Promise.all(operations.writers.map((id) => model.sequencer.claim(id, [])));
        return states.map(({ fencingToken }) => fencingToken);
      };
      for (const step of range(0, STEPS)) {
        const [name, operation] = await operations.next();
        if (operation === undefined) continue;
        const earlierTokens = await readTokens();
        const [expected, actual] = [await operation(postgres), await operation(simulated)];
        assert.deepEqual(
          { step, name, result: normalize(actual) },
          { step, name, result: normalize(expected) },
        );

        // PostgreSQL fences a writer by a random amount. Check who was fenced, and align the token.
        const tokens = await readTokens();
        const fenced = operations.writers.filter((_, index) => tokens[index]! > earlierTokens[index]! + 1);
        const aligned = await database.query<{ id: string }>(ALIGN_TOKENS, [operations.writers, tokens]);
        assert.deepEqual(aligned.map(({ id }) => id).sort(), fenced.sort(), `step ${step}: ${name}`);
      }
    });
  }
});

/** $1 writers, $2 their tokens. Returns the writers whose tokens were different. */
const ALIGN_TOKENS = {
  name: 'align_tokens',
  text: `update fencing_tokens w set turn = model.turn, turn_range = model.turn / ${TOKEN_RANGE}
    from unnest($1::uuid[], $2::bigint[]) as model (id, turn)
    where w.writer = model.id and w.turn <> model.turn returning model.id`,
};

function emptyModel(): [SimulatedDatabase, Tables] {
  let nowMs = 0;
  const model = new SimulatedDatabase(new SimulatedSequencer({}, () => nowMs));
  model.sessionRows.set(SESSION, 0);
  const { sequencer, maintenance } = model;
  const tables: Tables = {
    sequencer,
    maintenance,
    erasure: sequencer.erasure,
    ownership: model,
    lead: async (partition, leaderEpoch) => sequencer.lead(TOPIC_ID, partition, leaderEpoch),
    remove: async (partition) => sequencer.remove(TOPIC_ID, partition),
    now: () => nowMs,
    passDay: async () => void (nowMs += DAY_MS),
  };
  return [model, tables];
}

/** Removes the differences between Buffer and Uint8Array, and between null, undefined and a missing field. */
function normalize(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (value instanceof Map || typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(normalize);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined && field !== null);
  return Object.fromEntries(fields.map(([name, field]) => [name, normalize(field)]));
}
