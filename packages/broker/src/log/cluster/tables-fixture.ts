// Test helpers that run sequencer and maintenance tests against both PostgreSQL and the simulation.
import assert from 'node:assert/strict';
import { after, describe } from 'node:test';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';

import type { Database } from '../../database/database.ts';
import { migrate } from '../../database/migrate.ts';
import { openPostgres } from '../../database/postgres-database.ts';
import { testDatabase } from '../../testing/test-database.ts';
import { TOPIC_ID } from '../log-fixture.ts';
import { newObjectId } from './object-ids.ts';
import { PostgresSequencer } from './postgres-sequencer.ts';
import { PostgresUpkeep } from './postgres-upkeep.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { CommitGroup, CommitRow, OpenedPartition } from './sequencer.ts';
import { SimulatedSequencer } from './simulated-sequencer.ts';
import { SimulatedUpkeep } from './simulated-upkeep.ts';
import { TurnSequencer } from './turn-sequencer.ts';
import type { Upkeep } from './upkeep.ts';

/** A sequencer, its maintenance interface, and stand-ins for metadata changes. */
export interface TablesWorld {
  readonly sequencer: TurnSequencer;
  /** The underlying tables. Create another sequencer on them to simulate a second process. */
  readonly tables: SequencerTables;
  readonly upkeep: Upkeep;
  lead(partition: number, leaderEpoch: number): Promise<void>;
  deleteTopic(): Promise<void>;
}

export const LIMITS = { maxRows: 100, maxBytes: 1_000_000 };
export const random = new SeededRandom(1);

export async function opened(
  world: TablesWorld,
  partition: number,
  leaderEpoch: number,
): Promise<OpenedPartition> {
  await world.lead(partition, leaderEpoch);
  const [found] = await world.sequencer.open([{ topicId: TOPIC_ID, partition, leaderEpoch }]);
  assert(found !== undefined);
  return found;
}

/** Commits and materializes each text separately, so that each becomes one row. */
export async function fillRows(
  { sequencer }: TablesWorld,
  to: OpenedPartition,
  texts: readonly string[],
): Promise<void> {
  let from = to.nextOffset;
  for (const text of texts) {
    assert.deepEqual(await sequencer.commit(group({ to, from, texts: [text] })), {
      lostObjects: [],
      refused: [],
    });
    await sequencer.settler.own();
    from += text.length;
  }
}

export interface Added {
  readonly to: OpenedPartition;
  readonly epoch?: number;
  readonly from: number;
  readonly texts: readonly string[];
  readonly object?: string;
}

/** Builds a commit group. Each text becomes a row with one offset per character. */
export function group(...added: readonly Added[]): CommitGroup {
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let position = 0;
  const heads = added.map(({ to, epoch = 0, from, texts, object }) => {
    let next = from;
    for (const text of texts) {
      const place = { object, position, length: text.length };
      rows.push({
        number: to.number,
        baseOffset: next,
        nextOffset: next + text.length,
        maxTimestamp: 7,
        ...place,
      });
      next += text.length;
      position += text.length;
      if (object === undefined) inline.push(Buffer.from(text));
    }
    const { number, claim } = to;
    return { number, claim, leaderEpoch: epoch, baseOffset: from, nextOffset: next, length: next - from };
  });
  return { heads, rows, inline, objects: [...new Set(rows.flatMap(({ object }) => object ?? []))] };
}

/**
 * Defines the test suite once for the simulated tables and once for PostgreSQL. `setUp` returns empty tables.
 */
export async function onBothKinds(
  name: string,
  rules: (begin: () => Promise<TablesWorld>) => void,
): Promise<void> {
  describe(`${name}, simulated`, () => {
    rules(async () => {
      let now = 0;
      const led = new Set<number>();
      const tables = new SimulatedSequencer({}, () => (now += 1));
      return {
        sequencer: new TurnSequencer(tables, newObjectId(random)),
        tables,
        upkeep: new SimulatedUpkeep(tables),
        lead: async (partition, leaderEpoch) => {
          led.add(partition);
          tables.lead(TOPIC_ID, partition, leaderEpoch);
        },
        deleteTopic: async () => {
          for (const partition of led) tables.remove(TOPIC_ID, partition);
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

    rules(async () => {
      if (database === undefined) {
        database = await openPostgres({ url: real.url, clock: new NodeClock() });
        await migrate(database);
      }
      tables ??= new PostgresSequencer(database);
      return postgresWorld(database, tables);
    });
  });
}

async function postgresWorld(database: Database, tables: SequencerTables): Promise<TablesWorld> {
  await database.query({
    name: '',
    text: 'truncate partitions, writers, journal, batches, objects, snapshots, aborted_transactions',
  });
  const lead = {
    name: 'lead',
    text: `insert into partitions (topic_id, partition, leader_epoch) values ($1, $2, $3)
      on conflict (topic_id, partition) do update set leader_epoch = excluded.leader_epoch`,
  };
  return {
    sequencer: new TurnSequencer(tables, newObjectId(random)),
    tables,
    upkeep: new PostgresUpkeep(database),
    lead: async (partition, leaderEpoch) => {
      await database.query(lead, [TOPIC_ID, partition, leaderEpoch]);
    },
    deleteTopic: async () => {
      await database.query({ name: '', text: 'update partitions set deleted = true' });
    },
  };
}
