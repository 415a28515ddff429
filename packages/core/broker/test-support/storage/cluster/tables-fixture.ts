// Test helpers that run sequencer and maintenance tests against both PostgreSQL and the simulation.
import assert from 'node:assert/strict';
import { after, describe } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import {
  type ErasureTables,
  PostgresErasureTables,
} from '../../../src/storage/cluster/maintenance/erasure-tables.ts';
import {
  type Maintenance,
  PostgresMaintenance,
} from '../../../src/storage/cluster/maintenance/maintenance.ts';
import { newObjectId } from '../../../src/storage/cluster/object-ids.ts';
import { FencedSequencer } from '../../../src/storage/cluster/sequencer/fenced-sequencer.ts';
import { PostgresSequencer } from '../../../src/storage/cluster/sequencer/postgres-sequencer.ts';
import type { SequencerTables } from '../../../src/storage/cluster/sequencer/sequencer-tables.ts';
import type {
  CommitGroup,
  CommitRow,
  OpenedPartition,
} from '../../../src/storage/cluster/sequencer/sequencer.ts';
import type { Database } from '../../../src/storage/postgres/database.ts';
import { migrate } from '../../../src/storage/postgres/migrate.ts';
import { openPostgres } from '../../../src/storage/postgres/postgres-database.ts';
import { testDatabase } from '../../test-database.ts';
import { TOPIC_ID } from '../log-fixture.ts';
import { SimulatedMaintenance, SimulatedSequencer } from './simulated-sequencer.ts';

/** A sequencer, its maintenance interface, and stand-ins for metadata changes. */
export interface TablesFixture {
  readonly sequencer: FencedSequencer;
  /** The underlying tables. Create another sequencer on them to simulate a second process. */
  readonly tables: SequencerTables;
  readonly maintenance: Maintenance;
  readonly erasure: ErasureTables;
  lead(partition: number, leaderEpoch: number): Promise<void>;
  deleteTopic(): Promise<void>;
}

export const LIMITS = { maxRows: 100, maxBytes: 1_000_000 };
export const random = new SeededRandom(1);

export async function openPartition(
  fixture: TablesFixture,
  partition: number,
  leaderEpoch: number,
): Promise<OpenedPartition> {
  await fixture.lead(partition, leaderEpoch);
  const [found] = await fixture.sequencer.open([{ topicId: TOPIC_ID, partition, leaderEpoch }]);
  assert(found !== undefined);
  return found;
}

/** Commits and materializes each text separately, so that each becomes one row. */
export async function fillRows(
  { sequencer }: TablesFixture,
  to: OpenedPartition,
  texts: readonly string[],
): Promise<void> {
  let from = to.nextOffset;
  for (const text of texts) {
    assert.deepEqual(await sequencer.commit(commitGroup({ to, from, texts: [text] })), {
      lostObjects: [],
      rejected: [],
    });
    await sequencer.materializer.materializeOwn();
    from += text.length;
  }
}

export interface CommitSpec {
  readonly to: OpenedPartition;
  readonly epoch?: number;
  readonly from: number;
  readonly texts: readonly string[];
  readonly object?: string;
}

/** Builds a commit group. Each text becomes a row with one offset per character. */
export function commitGroup(...specs: readonly CommitSpec[]): CommitGroup {
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let position = 0;
  const heads = specs.map(({ to, epoch = 0, from, texts, object }) => {
    let next = from;
    for (const text of texts) {
      const location = { object, position, length: text.length };
      rows.push({
        logId: to.logId,
        baseOffset: next,
        nextOffset: next + text.length,
        maxTimestamp: 7,
        ...location,
      });
      next += text.length;
      position += text.length;
      if (object === undefined) inline.push(Buffer.from(text));
    }
    const { logId, claim } = to;
    return { logId, claim, leaderEpoch: epoch, baseOffset: from, nextOffset: next, length: next - from };
  });
  const objects = [...new Set(rows.flatMap(({ object }) => object ?? []))];
  const objectSizes = objects.map((id) =>
    rows.reduce((sum, { object, length }) => sum + (object === id ? length : 0), 0),
  );
  return { heads, rows, inline, objects, objectSizes };
}

/**
 * Defines the test suite once for the simulated tables and once for PostgreSQL. `setUp` returns empty tables.
 */
export async function describeOnBothBackends(
  name: string,
  defineTests: (setUp: () => Promise<TablesFixture>) => void,
): Promise<void> {
  describe(`${name}, simulated`, () => {
    defineTests(async () => {
      let now = 0;
      const partitions = new Set<number>();
      const tables = new SimulatedSequencer({}, () => (now += 1));
      return {
        sequencer: new FencedSequencer(tables, newObjectId(random)),
        tables,
        maintenance: new SimulatedMaintenance(tables),
        erasure: tables.erasure,
        lead: async (partition, leaderEpoch) => {
          partitions.add(partition);
          tables.lead(TOPIC_ID, partition, leaderEpoch);
        },
        deleteTopic: async () => {
          for (const partition of partitions) tables.remove(TOPIC_ID, partition);
        },
      };
    });
  });

  const real = await testDatabase(name.replaceAll(/\W/g, '_'));
  describe(`${name}, in PostgreSQL`, { skip: real.missing }, () => {
    let database: Database | undefined;
    let tables: PostgresSequencer | undefined;
    after(async () => {
      tables?.close();
      await database?.close();
      await real.drop();
    });

    defineTests(async () => {
      if (database === undefined) {
        database = await openPostgres({ url: real.url, clock: new NodeClock() });
        await migrate(database);
      }
      tables ??= new PostgresSequencer(database);
      return postgresFixture(database, tables);
    });
  });
}

async function postgresFixture(database: Database, tables: SequencerTables): Promise<TablesFixture> {
  await database.query({
    name: '',
    text: 'truncate partitions, writers, journal, batches, objects, object_checks, time_index, grace_restarts, erasures, snapshots, aborted_transactions cascade',
  });
  const lead = {
    name: 'lead',
    text: `insert into partitions (topic_id, partition, leader_epoch) values ($1, $2, $3)
      on conflict (topic_id, partition) do update set leader_epoch = excluded.leader_epoch`,
  };
  return {
    sequencer: new FencedSequencer(tables, newObjectId(random)),
    tables,
    maintenance: new PostgresMaintenance(database),
    erasure: new PostgresErasureTables(database),
    lead: async (partition, leaderEpoch) => {
      await database.query(lead, [TOPIC_ID, partition, leaderEpoch]);
    },
    deleteTopic: async () => {
      await database.query({ name: '', text: 'update partitions set deleted = true' });
    },
  };
}
