// Opens the `postgres` and `debezium-postgres` sinks, and keeps what the writers of their partitions share.
//
// Invariant: the background writers start only after the runtime has accepted a partition's history. They
// start no further step once another cluster has claimed that partition.

import {
  type BufferingSinkWriter,
  DestinationGuard,
  probeDestination,
  type SinkContext,
} from '@moldau/connect/toolkit';
import type { PostgresDatabase } from '../database/postgres-database.ts';
import { ExactEnums } from './enums/exact-enums.ts';
import { PostgresWriter, undoesInserts, type WriterContext, type WriterOptions } from './postgres-writer.ts';
import { RequiredColumns } from './replica/required-columns.ts';
import { TypeWarnings } from './replica/type-warnings.ts';
import { WaitingRowWriter } from './replica/waiting-row-writer.ts';
import { RoundTransaction } from './round/round-transaction.ts';
import { findTableDestinations } from './table-owners.ts';

/** The sink takes ownership of `options.database` and closes it. */
export async function openPostgresSink(
  options: WriterOptions & {
    readonly database: PostgresDatabase;
    /** Returns the name of a topic's table, with the placeholders that depend on the records. */
    readonly describeTable?: (topic: string) => string;
  },
  sink: Pick<SinkContext<never>, 'clock' | 'countPartitions' | 'dryRun' | 'logger' | 'routeTopic'>,
): Promise<BufferingSinkWriter> {
  const { database } = options;
  const round = options.isReplica ? new RoundTransaction(database, options.offsetsTable) : undefined;
  const fenced: WriterOptions['database'] = {
    use: (work) =>
      round!.between(async (query) => {
        await context.ownedOffset?.checkOwner(query);
        return await work(query);
      }),
  };
  const background = { ...options, ...sink, database: fenced };
  const required = options.followsSource ? new RequiredColumns(background) : undefined;
  const waiting = options.isReplica ? new WaitingRowWriter({ ...background, required }) : undefined;
  const typeWarnings = new TypeWarnings(sink.logger);
  const context: WriterContext = {
    ...sink,
    typeWarnings,
    required,
    enums: options.followsSource ? new ExactEnums({ ...options, ...sink, typeWarnings }) : undefined,
    round,
    waiting,
    tables: new Map(),
    keylessTables: new Map(),
    keylessEvents: new Map(),
  };
  try {
    await probeDestination(() => database.ping(), sink);
    if (sink.dryRun !== undefined)
      await new PostgresWriter(options, { topic: '', partition: 0 }, context).verify(sink.dryRun);
  } catch (error) {
    await database.close();
    throw error;
  }
  const offsets = { name: options.offsetsTable, connector: options.connector, logger: sink.logger };
  const destinations = new DestinationGuard((topic) => {
    const routedTopic = sink.routeTopic?.(topic) ?? topic;
    const table = options.describeTable?.(routedTopic === '*' ? `${topic}*` : routedTopic) ?? topic;
    return findTableDestinations({ database, offsets }, topic, table);
  });
  return {
    destinations,
    transaction: round,
    async openPartition(partition, signal, ownership) {
      if (ownership?.cluster) await destinations.claim(partition.topic, ownership.cluster, signal);
      return await new PostgresWriter(options, partition, context).open(ownership);
    },
    storesHistory: true,
    undoesInserts: undoesInserts(options),
    findWarning: () => [typeWarnings.warning, options.unsentColumns?.warning].join(' ').trim() || undefined,
    findTable: (topic) => context.tables.get(topic),
    listSetAside: waiting && (() => [...context.keylessTables.values(), ...waiting.setAside]),
    async close() {
      waiting?.close();
      required?.close();
      await round?.close();
      await database.close();
    },
  };
}
