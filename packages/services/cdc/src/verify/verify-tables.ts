// Compares the tables of a running source with their topics and replicas, and has the source repair them.
//
// It assumes that only the source writes to a table's topic, and only the sink to the replica.
//
// Invariant: a table is reported as repaired only after another comparison has found no difference.

import { KafkaError } from '@moldau/client';
import { ConnectorFailure, type RawConfig, RetriableError } from '@moldau/connect/toolkit';
import type { PostgresUrl } from '@moldau/postgres';
import { DataError } from '@moldau/schemas/data/data-error';
import { qualify } from '../source/capture-config.ts';
import { ColumnFilter } from '../source/column-filter.ts';
import { Server } from '../source/server/connection.ts';
import { TableChangedError } from '../source/server/database.ts';
import type { CapturedTable } from '../source/server/publication.ts';
import {
  type CompareContext,
  compareTable,
  type Comparison,
  MAX_EXTRA_KEY_BYTES,
  type Replica,
} from './compare-table.ts';
import { type InspectedSource, openInspectedSource } from './inspected-source.ts';
import { PipelineWatch, type WatchOptions } from './pipeline-watch.ts';
import { replicaLogin } from './replica-login.ts';

const MAX_ATTEMPTS = 3;

export interface VerifyOptions extends WatchOptions {
  /** The config of the source. It may select fewer tables. */
  readonly config: RawConfig;
  readonly replica?: (Omit<Replica, 'server'> & { readonly url: PostgresUrl }) | undefined;
  readonly repairs: boolean;
  /** How many differences of each table are listed. */
  readonly maxListed: number;
}

/** A repaired table has the differences that it had before. */
export type TableVerdict = { readonly table: string } & (
  | ({ readonly state: 'equal' | 'different' | 'repaired' } & Omit<Comparison, 'extraKeys'>)
  | { readonly state: 'failed'; readonly reason: string }
);

/** A table whose comparison is due. It has `first` and `last` if a repair precedes that. */
interface Candidate {
  readonly table: CapturedTable;
  readonly first?: Comparison;
  readonly last?: Comparison;
}

/** @throws ConfigError, ConnectorFailure, RetriableError or KafkaError, unless only one table is affected */
export async function verifyTables(options: VerifyOptions): Promise<TableVerdict[]> {
  const { kafka, signal } = options;
  await using cleanup = new AsyncDisposableStack();
  const source = cleanup.use(
    await openInspectedSource(options.config, kafka.cluster.clock, kafka.cluster.credentials()),
  );
  const { config } = source;
  const tables = selectTables(source);
  const watch = await PipelineWatch.open(source, options, cleanup);
  const filter = restoreFilter(source, watch);
  const replica = options.replica && {
    ...options.replica,
    server: cleanup.use(new Server(replicaLogin(options.replica.url, config), undefined)),
  };
  const onProgress: WatchOptions['onProgress'] = (progress) => {
    signal.throwIfAborted();
    options.onProgress(progress);
  };
  const context = { ...options, source, watch, filter, replica, onProgress };
  // The rows in the source's backlog would otherwise not be compared.
  await watch.waitForStream();
  return await compareAndRepair(context, tables);
}

/** The rows of an outbox are events, so its topics are no copy of it. */
function selectTables({ config, publication, conversion }: InspectedSource): CapturedTable[] {
  if (config.configs['table.include.list'] !== undefined && publication.addable.length > 0)
    throw new ConnectorFailure(
      `The publication ${config.publication} lacks ${publication.addable.join(', ')}. Start the source, or check --name and --tables.`,
    );
  const tables = publication.captured.filter(
    (table) =>
      config.roleOf(table) === 'data' &&
      conversion.transform?.findEffect(config.topicOf(table)) !== 'makes-events',
  );
  if (tables.length > 0) return tables;
  throw new ConnectorFailure(
    `The publication ${config.publication} has no table to compare. Start the source, or check --name.`,
  );
}

/** The source's state knows the hidden columns that were renamed. */
function restoreFilter({ config }: InspectedSource, { states }: PipelineWatch): ColumnFilter {
  const stored = states.get('excluded');
  const own = new Set(config.columnRules.map(({ pattern }) => pattern.source));
  if (own.symmetricDifference(new Set(Object.keys(stored?.['rules'] ?? {}))).size > 0)
    throw new ConnectorFailure(
      'The source excludes or masks other columns than this command. Pass all its column.* configs with --config, also those of other tables.',
    );
  return new ColumnFilter(config.columnRules, stored);
}

/** The tables that differ are repaired together, so that they wait for the source and the sink only once. */
async function compareAndRepair(
  context: CompareContext & Pick<VerifyOptions, 'repairs'>,
  tables: readonly CapturedTable[],
): Promise<TableVerdict[]> {
  const verdicts = new Map<CapturedTable, TableVerdict>();
  const queue: Candidate[] = tables.map((table) => ({ table }));
  const damaged: Required<Candidate>[] = [];
  const fail = (table: CapturedTable, error: unknown): void => {
    context.signal.throwIfAborted();
    if (![ConnectorFailure, RetriableError, KafkaError, DataError].some((type) => error instanceof type))
      throw error;
    verdicts.set(table, { table: qualify(table), state: 'failed', reason: (error as Error).message });
  };
  while (queue.length > 0) {
    const { table, first, last: previous } = queue.shift()!;
    try {
      const last = await compareWithRetries(context, table.oid);
      // One request holds a limited number of keys, so the repair is repeated while it helps.
      const canImprove =
        last.differenceCount > 0 && last.differenceCount < (previous?.differenceCount ?? Infinity);
      if (context.repairs && canImprove) damaged.push({ table, first: first ?? last, last });
      else verdicts.set(table, toVerdict(table, first ?? last, last));
    } catch (error) {
      fail(table, error);
    }
    const request = damaged.map((each) => ({ oid: each.table.oid, extraKeys: each.last.extraKeys }));
    const isFull = Buffer.byteLength(JSON.stringify(request)) >= MAX_EXTRA_KEY_BYTES / 2;
    if (damaged.length === 0 || (queue.length > 0 && !isFull)) continue;
    const batch = damaged.splice(0);
    try {
      // The source's plan must not have the keys of several requests, because it is one record.
      for (const each of queue) if (each.last !== undefined) await context.watch.waitForCopy(each.table.oid);
      await context.watch.requestRepair(request);
      queue.unshift(...batch);
    } catch (error) {
      for (const each of batch) fail(each.table, error);
    }
  }
  return tables.map((table) => verdicts.get(table)!);
}

function toVerdict(table: CapturedTable, first: Comparison, last: Comparison): TableVerdict {
  const state = last.differenceCount > 0 ? 'different' : last === first ? 'equal' : 'repaired';
  const { rows, changedKeys, differenceCount, differences } = state === 'repaired' ? first : last;
  return { table: qualify(table), state, rows, changedKeys, differenceCount, differences };
}

async function compareWithRetries(context: CompareContext, oid: number): Promise<Comparison> {
  for (let attempt = 1; ; attempt++)
    try {
      return await compareTable(context, oid);
    } catch (error) {
      if (!(error instanceof TableChangedError) || attempt === MAX_ATTEMPTS) throw error;
      await context.watch.waitForStream();
    }
}
