// Inspects a database before the source uses it. It changes nothing.

import type { CaptureConfig } from './capture-config.ts';
import type { ColumnFilter } from './column-filter.ts';
import type { Catalog } from './server/database.ts';
import type { PublicationState } from './server/publication.ts';
import {
  findServerProblems,
  findServerWarnings,
  type ServerState,
  type SlotState,
} from './server/server-state.ts';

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

/** Returns a problem for each pattern of "column.exclude.list" or a mask that has never matched a column. */
export async function checkColumnFilter(
  catalog: Catalog,
  config: CaptureConfig,
  filter: ColumnFilter,
): Promise<string[]> {
  if (config.columnRules.length === 0) return [];
  return filter.check(await catalog.readAttributes());
}
