// Responds to the migrations that change rows without streaming them. It does no I/O. It stores each table's
// last definition in the same transaction as the plan, so it also notices a migration after a stop.
//
// Invariants:
// - A table that differs from its topic is in the plan, or has a warning until a repair is requested.
// - Events are never copied, and neither is a table that the config does not copy.

import type { Logger } from '@moldau/client';
import { ConnectorFailure } from '../../../connector.ts';
import type { SourceOffset, SourceTopics } from '../../../source/source-api.ts';
import { type CaptureConfig, qualify, type TableName } from '../capture-config.ts';
import type { CapturedTable } from '../server/publication.ts';
import type { DefinedTable, TableDefinition } from '../server/table-definitions.ts';
import type { SnapshotPlan } from '../snapshot/snapshot-plan.ts';
import { toPages } from '../stored-states.ts';
import { type Divergence, findDivergence, widest } from './find-divergence.ts';

/** A migration can drop a table, and create it again later. */
const MAX_FORMER_TABLES = 100;
const MAX_WARNINGS = 10;
const UNCAPTURED = 'It was recreated, was renamed, or was not captured for a while.';

export interface MigrationsOptions {
  readonly config: CaptureConfig;
  readonly plan: SnapshotPlan;
  readonly topics: Pick<SourceTopics, 'findTransformEffect'>;
  readonly logger: Logger;
}

export class Migrations {
  /** True until the next call of `toOffsets`. */
  isChanged = false;
  /** The columns and the rows that the topics lack, whatever is copied. */
  omissions: readonly string[] = [];
  readonly #options: MigrationsOptions;
  /** By the table's name, which identifies its topic. */
  #definitions: Map<string, TableDefinition>;

  /** @throws ConnectorFailure if the stored pages are malformed */
  constructor(options: MigrationsOptions, pages: readonly SourceOffset[]) {
    this.#options = options;
    const entries = pages.flatMap(({ tables }) => tables);
    if (!entries.every((entry) => isStoredEntry(entry)))
      throw new ConnectorFailure('The stored definitions of the tables are malformed. Reset the offsets.');
    this.#definitions = new Map(entries);
  }

  get warnings(): string[] {
    const { divergences } = this.#options.plan;
    const texts = [...divergences].map(([name, divergence]) => describeDivergence(name, divergence));
    texts.push(...this.omissions);
    if (texts.length <= MAX_WARNINGS) return texts;
    return [...texts.slice(0, MAX_WARNINGS), `The log has ${texts.length - MAX_WARNINGS} more warnings.`];
  }

  /**
   * Call it directly after the plan's `update`.
   *
   * @param tables must have been read before the snapshot of a table's first copy
   * @param replaced the result of that update
   */
  update(tables: readonly DefinedTable[], replaced: readonly CapturedTable[]): void {
    const { config, topics } = this.#options;
    const replacedOids = new Set(replaced.map(({ oid }) => oid));
    const states = tables.filter(
      ({ table }) => topics.findTransformEffect(config.topicOf(table)) !== 'makes-events',
    );
    for (const current of states) {
      const before = this.#definitions.get(qualify(current.table));
      const divergence = widest([
        before && findDivergence(before, current.definition),
        replacedOids.has(current.table.oid)
          ? { extent: before === undefined ? 'keys' : 'rows', reason: UNCAPTURED }
          : undefined,
      ]);
      if (divergence !== undefined) this.#respond(current, divergence);
    }
    this.omissions = states.flatMap((current) => describeOmissions(current, config));
    const definitions = new Map(states.map(({ table, definition }) => [qualify(table), definition]));
    const former = [...this.#definitions].filter(([name]) => !definitions.has(name));
    const entries = [...former.slice(-MAX_FORMER_TABLES), ...definitions];
    this.isChanged ||= JSON.stringify(entries) !== JSON.stringify([...this.#definitions]);
    this.#definitions = new Map(entries);
  }

  /** Notes a partition that the stream has changes of. It can be dropped before the next update. */
  observePartition(table: TableName, oid: number): void {
    const definition = this.#definitions.get(qualify(table));
    if (definition === undefined) return;
    const { partitions, streamedPartitions = [] } = definition;
    if (partitions.some((each) => each.oid === oid) || streamedPartitions.includes(oid)) return;
    this.#definitions.set(qualify(table), {
      ...definition,
      streamedPartitions: [...streamedPartitions, oid],
    });
    this.isChanged = true;
  }

  /** Returns the pages by the name of their state, if they have changed. */
  toOffsets(): { readonly definitions?: readonly SourceOffset[] } {
    if (!this.isChanged) return {};
    this.isChanged = false;
    return { definitions: toPages(this.#definitions).map((tables) => ({ tables })) };
  }

  #respond({ table, estimatedRows }: DefinedTable, found: Divergence): void {
    const { config, plan, logger } = this.#options;
    const name = qualify(table);
    const divergence = widest([plan.divergences.get(name), found])!;
    const maxRows = config.configs['migration.copy.max.rows'];
    const isAllowed = config.includesInSnapshot(table) && maxRows > 0 && estimatedRows <= maxRows;
    if (isAllowed || plan.isRepairDue(table.oid)) {
      plan.requestAfterMigration(table, divergence);
      logger.info(
        { event: 'postgres.table_migrated', table: name, reason: found.reason },
        'a migration has changed rows without events, copying the table again',
      );
    } else {
      plan.addDivergence(name, divergence);
      logger.warn(
        { event: 'postgres.repair_incomplete', table: name, reason: describeDivergence(name, found) },
        'copies of a table can differ from it',
      );
    }
  }
}

function isStoredEntry(entry: unknown): entry is [string, TableDefinition] {
  if (!Array.isArray(entry)) return false;
  const { key, columns, partitions } = (entry[1] ?? {}) as Partial<TableDefinition>;
  return [key, columns, partitions].every((list) => Array.isArray(list));
}

function describeDivergence(name: string, { reason }: Divergence): string {
  return (
    `The table ${name} can differ from its topic. ${reason} To repair it, restart moldau cdc with ` +
    `--copy ${name}, or set snapshot.request.tables=${name} with a new snapshot.request.id.`
  );
}

function describeOmissions(
  { table, omittedColumns, omittedChildren }: DefinedTable,
  { publication }: CaptureConfig,
): string[] {
  const texts: string[] = [];
  if (omittedColumns.length > 0)
    texts.push(
      `The topic of ${qualify(table)} lacks the generated columns ${omittedColumns.join(', ')}. Add them to ` +
        `"column.exclude.list" to accept that. PostgreSQL 18 sends the stored ones after: ` +
        `ALTER PUBLICATION "${publication}" SET (publish_generated_columns = stored);`,
    );
  if (omittedChildren.length > 0)
    texts.push(
      `The topic of ${qualify(table)} lacks the rows of ${omittedChildren[0]!}` +
        `${omittedChildren.length > 1 ? ` and ${omittedChildren.length - 1} more` : ''}. ` +
        'A table that inherits from it has its own topic, so capture that table too.',
    );
  return texts;
}
