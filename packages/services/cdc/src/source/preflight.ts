// Inspects a database before the source uses it. It changes nothing.

import type { SourceOffset } from '@moldau/connect/toolkit';
import { quoteIdentifier } from '../database/postgres-database.ts';
import type { CaptureConfig } from './capture-config.ts';
import type { ColumnFilter } from './column-filter.ts';
import type { Catalog } from './server/database.ts';
import type { PublicationState } from './server/publication.ts';
import {
  FAILOVER_SLOTS_VERSION,
  findMissingLimit,
  findServerProblems,
  findServerWarnings,
  type ServerState,
  type SlotState,
} from './server/server-state.ts';
import { findMissingChoice } from './table-choice.ts';

export interface Inspection {
  readonly server: ServerState;
  readonly slot: SlotState | undefined;
  readonly publication: PublicationState;
  /** What keeps the source from running at all. `publication` has the problems of single tables. */
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

export async function inspectDatabase(catalog: Catalog, config: CaptureConfig): Promise<Inspection> {
  const server = await catalog.readServerState();
  const slot = await catalog.readSlot();
  const publication = await catalog.inspectPublication();
  return {
    server,
    slot,
    publication,
    problems: [
      ...findServerProblems(server, slot, publication.exists, config),
      // No snapshot could recover the events that are written until the table is added.
      ...publication.unmatched.filter((name) => name.config === 'outbox.table').map(({ message }) => message),
    ],
    warnings: findServerWarnings(server, config),
  };
}

/**
 * Returns what keeps a source from starting at this position, apart from `Inspection.problems`. A table that
 * cannot be captured, or a missing limit, stops only a new source. Later, that would make the slot grow.
 *
 * @param position the stored position, or undefined for a new source
 */
export function findStartProblems(
  found: Pick<Inspection, 'server' | 'slot' | 'publication'>,
  config: CaptureConfig,
  position: SourceOffset | undefined,
): string[] {
  const problems = [findMissingChoice(config, position)];
  if (position === undefined) problems.push(findUnlimitedSlot(found, config), ...found.publication.problems);
  return problems.filter((problem) => problem !== undefined);
}

/** Returns a problem for each pattern of "column.exclude.list" or a mask that has never matched a column. */
export async function checkColumnFilter(
  catalog: Catalog,
  config: CaptureConfig,
  filter: ColumnFilter,
): Promise<string[]> {
  if (config.columnRules.length === 0) return [];
  return filter.check(await catalog.readAttributes());
}

/** A user whose server cannot have a limit accepts the risk by creating the slot. */
function findUnlimitedSlot(
  { server, slot, publication }: Pick<Inspection, 'server' | 'slot' | 'publication'>,
  config: CaptureConfig,
): string | undefined {
  const problem = findMissingLimit(server);
  if (problem === undefined || (slot !== undefined && slot.invalidation === undefined)) return undefined;
  const failsOver = server.version >= FAILOVER_SLOTS_VERSION && config.failover !== false;
  const statements = [
    // A slot cannot read a publication that is younger than itself.
    !publication.exists &&
      `CREATE PUBLICATION ${quoteIdentifier(config.publication)} WITH (publish_via_partition_root = ${config.publishesViaRoot});`,
    slot !== undefined && `SELECT pg_drop_replication_slot('${config.slot}');`,
    `SELECT pg_create_logical_replication_slot('${config.slot}', 'pgoutput'${failsOver ? ', failover => true' : ''});`,
  ];
  return `${problem} If it has no such parameter, monitor the disk, and create the slot yourself, one statement at a time: ${statements.filter(Boolean).join(' ')}`;
}
