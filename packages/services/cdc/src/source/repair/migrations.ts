// Responds to the migrations that change rows without streaming them. It does no I/O. It stores each table's
// last definition in the same transaction as the plan, so it also notices a migration after a stop.
//
// It has two sources of evidence, and either of them can yield a `Divergence`:
//
//     the previous definition ─────────────────────── find-divergence.ts ──┐
// the events since then that did not fit it ───── published-shape.ts ──┴── compared with the new definition
//
// A table that has diverged is copied again. If it exceeds `migration.copy.max.rows`, the plan only records
// the divergence, and the user decides when to repair it.
//
// A new enum label changes no row, but a query that names it fails on a replica until an event has declared
// it. One row of the table is therefore published again.
//
// Invariants:
// - A table that differs from its topic is in the plan, or has a warning until a repair is requested.
// - Events are never copied, and neither is a table that the config does not copy.

import type { Logger } from '@moldau/client';
import { isDeepStrictEqual } from 'node:util';
import { ConnectorFailure, type SourceOffset, type SourceTopics } from '@moldau/connect/toolkit';
import { type CaptureConfig, qualify, type TableName } from '../capture-config.ts';
import type { TableFormat } from '../events/table-format.ts';
import type { RowChange } from '../server/pgoutput.ts';
import type { CapturedTable } from '../server/publication.ts';
import type { DefinedTable, TableDefinition } from '../server/table-definitions.ts';
import type { SnapshotPlan } from '../snapshot/snapshot-plan.ts';
import { toPages } from '../stored-states.ts';
import { listElements } from '../values/array-literal.ts';
import {
  compareStreaming,
  type Divergence,
  findDivergence,
  hasNewLabels,
  widest,
} from './find-divergence.ts';
import { compareLabel, compareShape, type PublishedShape } from './published-shape.ts';

/** A migration can drop a table, and create it again later. */
const MAX_FORMER_TABLES = 100;
const MAX_WARNINGS = 10;
/** A table that has this many other shapes between two updates counts as changed. */
const MAX_SHAPES = 20;
const MANY_SHAPES: Divergence = {
  extent: 'keys',
  reason: 'It was altered too often to compare each version.',
};
/** The values of an enum column that need no second check. Only arrays can reach this. */
const MAX_CHECKED_VALUES = 1000;
const MAX_CHECKED_CHARS = 100;
const REWRITTEN: Divergence = { extent: 'rows', reason: 'It was rewritten soon after its first changes.' };
const UNCAPTURED = 'It was recreated, was renamed, or was not captured for a while.';

/** A definition, and what events have had since that does not fit it. The next definition decides. */
interface ObservedDefinition extends TableDefinition {
  /** True if the stream has delivered the table before its first definition. Only its OID is known. */
  readonly isAssumed?: boolean;
  /** Present during the first copy of a table that was rewritten before this LSN, at an unknown time. */
  readonly rewrittenBeforeLsn?: number | undefined;
  readonly shapes?: readonly PublishedShape[];
  readonly labels?: readonly (readonly [column: string, label: string])[];
  /** The new table, by its OID, or the new files of partitions, whose former rows await the repair. */
  readonly replacements?: readonly number[];
  /** The replacements whose former rows the stream has deleted. */
  readonly removed?: readonly number[];
}

type StreamedName = TableName & { readonly oid: number };

export interface MigrationsOptions {
  readonly config: CaptureConfig;
  readonly plan: SnapshotPlan;
  readonly topics: Pick<SourceTopics, 'findTransformEffect'>;
  readonly logger: Logger;
}

export class Migrations {
  /** True until the next call of `toOffsets`. */
  isChanged = false;
  /** True if events have not fitted the definitions since the last update. The next one decides. */
  hasObservations = false;
  /** The columns and the rows that the topics lack, whatever is copied. */
  omissions: readonly string[] = [];
  /** The OIDs of the tables whose enum labels have changed. The stream removes one when it reads them. */
  relabeled = new Set<number>();
  readonly #options: MigrationsOptions;
  /** By the table's name, which identifies its topic. */
  #definitions: Map<string, ObservedDefinition>;
  /** This session's last response for each table. It covers the changes before its LSN. */
  readonly #responses = new Map<string, Divergence & { readonly lsn: number }>();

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
   * @returns the outbox tables whose events the stream can have lacked for a while
   */
  update(tables: readonly DefinedTable[], replaced: readonly CapturedTable[]): CapturedTable[] {
    const { config, topics } = this.#options;
    this.hasObservations = false;
    const replacedOids = new Set(replaced.map(({ oid }) => oid));
    const { states = [], outboxes = [] } = Object.groupBy(tables, ({ table }) =>
      config.roleOf(table) === 'outbox' ||
      topics.findTransformEffect(config.topicOf(table)) === 'makes-events'
        ? 'outboxes'
        : 'states',
    );
    const interrupted = outboxes.filter(({ table, definition }) => {
      const before = this.#definitions.get(qualify(table));
      return before?.oid === table.oid && [...compareStreaming(before, definition)].length > 0;
    });
    for (const current of states) {
      const before = this.#definitions.get(qualify(current.table));
      if (before && !isDeepStrictEqual(listLabels(before), listLabels(current.definition)))
        this.relabeled.add(current.table.oid);
      const divergence = widest([
        before && (before.isAssumed === true ? compareAssumed : findDivergence)(before, current.definition),
        before && compareObserved(before, current.definition),
        // Without the earlier table's definition, the keys in its topic are unknown.
        replacedOids.has(current.table.oid)
          ? { extent: before === undefined || before.isAssumed === true ? 'all' : 'rows', reason: UNCAPTURED }
          : undefined,
      ]);
      if (divergence !== undefined) this.#respond(current, divergence);
      else if (before && hasNewLabels(before, current.definition)) this.#publishLabels(current.table);
    }
    this.relabeled = this.relabeled.intersection(new Set(states.map(({ table }) => table.oid)));
    this.omissions = states.flatMap((current) => describeOmissions(current, config));
    const definitions = new Map(
      tables.map((current) => [
        qualify(current.table),
        { ...this.#withReplacements(current), rewrittenBeforeLsn: this.#findRewriteLsn(current) },
      ]),
    );
    const former = [...this.#definitions].filter(([name]) => !definitions.has(name));
    for (const [name] of former) this.#responses.delete(name);
    const entries = [...former.slice(-MAX_FORMER_TABLES), ...definitions];
    this.isChanged ||= JSON.stringify(entries) !== JSON.stringify([...this.#definitions]);
    this.#definitions = new Map(entries);
    return interrupted.map(({ table }) => table);
  }

  /** Returns whether the topic can have rows of the table's predecessor, or of a partition's former file. */
  hasFormerRows(table: StreamedName, partition?: { readonly oid: number; readonly file: number }): boolean {
    const known = this.#definitions.get(qualify(table));
    const id = partition?.file ?? table.oid;
    if (known === undefined || known.removed?.includes(id) === true) return false;
    if (known.replacements?.includes(id) === true) return this.#options.plan.isRepairDue(table.oid);
    return id !== (partition === undefined ? known.oid : findFile(known, partition.oid));
  }

  /** @param id the OID of the table, or the file of its partition */
  onFormerRowsRemoved(table: StreamedName, id: number): void {
    const known = this.#definitions.get(qualify(table))!;
    this.#definitions.set(qualify(table), { ...known, removed: [...(known.removed ?? []), id] });
    this.isChanged = true;
  }

  /** Notes a partition that the stream has changes of. It can be dropped before the next update. */
  observePartition(table: StreamedName, oid: number): void {
    const definition = this.#getOrAssume(table);
    const { partitions, streamedPartitions = [] } = definition;
    if (partitions.some((each) => each.oid === oid) || streamedPartitions.includes(oid)) return;
    this.#definitions.set(qualify(table), {
      ...definition,
      streamedPartitions: [...streamedPartitions, oid],
    });
    this.isChanged = this.hasObservations = true;
  }

  /** Notes that a snapshot publishes rows in this format. */
  observeCopy(format: TableFormat): void {
    this.#observeShape(qualify(format.table), toShape(format), Infinity);
  }

  /** Returns the function that notes each change that the stream publishes in this format. */
  watchChanges(format: TableFormat): (change: RowChange) => void {
    const { columns } = format.table;
    const name = qualify(format.table);
    const shape = { ...toShape(format), width: columns.length };
    const enums = format.publishedColumns
      .filter(({ type }) => (type.element ?? type).labels !== undefined)
      .map((column) => ({ column, index: columns.indexOf(column), checked: new Set<string>() }));
    let isFirst = true;
    return ({ row, lsn }) => {
      if (isFirst) this.#observeFirstChange(format.table, shape, lsn);
      isFirst = false;
      for (const { column, index, checked } of enums) {
        const text = row?.[index];
        if (typeof text !== 'string' || checked.has(text)) continue;
        if (checked.size < MAX_CHECKED_VALUES && text.length <= MAX_CHECKED_CHARS) checked.add(text);
        for (const label of column.type.element === undefined ? [text] : listElements(text))
          this.#observeLabel(name, [column.name, label], lsn);
      }
    };
  }

  /** Called before the first update after pg_upgrade, which writes all catalog rows again. */
  onNewCluster(): void {
    for (const [name, definition] of this.#definitions)
      this.#definitions.set(name, {
        ...definition,
        membership: [],
        columns: definition.columns.map((column) => ({ ...column, labelXids: null })),
        partitions: definition.partitions.map((partition) => ({ ...partition, xid: null })),
      });
  }

  /** Returns the pages by the name of their state, if they have changed. */
  toOffsets(): { readonly definitions?: readonly SourceOffset[] } {
    if (!this.isChanged) return {};
    this.isChanged = false;
    return { definitions: toPages(this.#definitions).map((tables) => ({ tables })) };
  }

  #withReplacements({ table, definition }: DefinedTable): ObservedDefinition {
    if (!this.#options.plan.isRepairDue(table.oid)) return definition;
    const replacements = [
      ...(this.hasFormerRows(table) ? [table.oid] : []),
      ...definition.partitions.filter((each) => this.hasFormerRows(table, each)).map(({ file }) => file),
    ];
    return replacements.length === 0 ? definition : { ...definition, replacements };
  }

  #findRewriteLsn({ table, definition, lsn }: DefinedTable): number | undefined {
    const { config, plan, topics } = this.#options;
    const before = this.#definitions.get(qualify(table));
    const isFirst = before === undefined && isRewritten(definition);
    const found = isFirst ? lsn : before?.rewrittenBeforeLsn;
    if (found === undefined || topics.findTransformEffect(config.topicOf(table)) !== 'keeps-keys')
      return undefined;
    return plan.pending.some(({ oid }) => oid === table.oid) ? found : undefined;
  }

  #getOrAssume(table: StreamedName): ObservedDefinition {
    const known = this.#definitions.get(qualify(table));
    if (known !== undefined) return known;
    const { oid } = table;
    const assumed = {
      isAssumed: true,
      oid,
      file: oid,
      key: [],
      columns: [],
      partitions: [],
      lastColumn: 0,
      lastDroppedColumn: 0,
    };
    this.#definitions.set(qualify(table), assumed);
    this.isChanged = this.hasObservations = true;
    return assumed;
  }

  /** A rewrite can have replaced the key of an earlier change, which a plain copy would not delete. */
  #observeFirstChange(table: StreamedName, shape: PublishedShape, lsn: number): void {
    if (lsn < (this.#getOrAssume(table).rewrittenBeforeLsn ?? 0)) this.#options.plan.requestPrecaution(table);
    this.#observeShape(qualify(table), shape, lsn);
  }

  #observeShape(name: string, shape: PublishedShape, lsn: number): void {
    const definition = this.#definitions.get(name);
    if (definition === undefined || !this.#needsResponse(name, compareShape(shape, definition), lsn)) return;
    const { shapes = [] } = definition;
    if (shapes.length >= MAX_SHAPES || shapes.some((each) => isDeepStrictEqual(each, shape))) return;
    this.#definitions.set(name, { ...definition, shapes: [...shapes, shape] });
    this.isChanged = this.hasObservations = true;
  }

  #observeLabel(name: string, label: readonly [column: string, label: string], lsn: number): void {
    const definition = this.#definitions.get(name);
    if (definition === undefined || !this.#needsResponse(name, compareLabel(label, definition), lsn)) return;
    const { labels = [] } = definition;
    if (labels.some((each) => isDeepStrictEqual(each, label))) return;
    this.#definitions.set(name, { ...definition, labels: [...labels, label] });
    this.isChanged = this.hasObservations = true;
  }

  /** The stream is behind the catalog, so it still delivers changes from before a known migration. */
  #needsResponse(name: string, found: Divergence | undefined, lsn: number): boolean {
    if (found === undefined) return false;
    const response = this.#responses.get(name);
    if (response === undefined) return true;
    const isCovered = lsn < response.lsn && widest([response, found]) === response;
    return !isCovered;
  }

  #publishLabels(table: CapturedTable): void {
    const { config, plan, topics } = this.#options;
    const mayCopy = config.includesInSnapshot(table) && config.configs['migration.copy.max.rows'] > 0;
    // A copied row lets a replica drop the former columns, whose values it needs until the repair.
    if (!mayCopy || !config.declaresTypes || plan.divergences.has(qualify(table))) return;
    // Without a key, a consumer would take the row for another one.
    if (table.key.length > 0 && topics.findTransformEffect(config.topicOf(table)) === 'keeps-keys')
      plan.requestSample(table);
  }

  #respond({ table, estimatedRows, lsn }: DefinedTable, found: Divergence): void {
    const { config, plan, logger } = this.#options;
    const name = qualify(table);
    const divergence = widest([plan.divergences.get(name), found])!;
    this.#responses.set(name, { ...divergence, lsn });
    const maxRows = config.configs['migration.copy.max.rows'];
    const isAllowed = config.includesInSnapshot(table) && maxRows > 0 && estimatedRows <= maxRows;
    // A repair that is due copies the table in any case, so the limit would save nothing.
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

/** A partition's first file is its OID. */
function findFile({ partitions }: TableDefinition, oid: number): number {
  return partitions.find((each) => each.oid === oid)?.file ?? oid;
}

function isRewritten(definition: TableDefinition): boolean {
  return [definition, ...definition.partitions].some(({ oid, file }) => file !== 0 && file !== oid);
}

function compareAssumed(
  { streamedPartitions = [] }: TableDefinition,
  current: TableDefinition,
): Divergence | undefined {
  return isRewritten(current) ? REWRITTEN : findDivergence({ ...current, streamedPartitions }, current);
}

function compareObserved(
  { shapes = [], labels = [] }: ObservedDefinition,
  current: TableDefinition,
): Divergence | undefined {
  return widest([
    ...shapes.map((shape) => compareShape(shape, current)),
    ...labels.map((label) => compareLabel(label, current)),
    shapes.length >= MAX_SHAPES ? MANY_SHAPES : undefined,
  ]);
}

function listLabels({ columns }: TableDefinition): string[][] {
  return columns.flatMap(({ labels }) => Object.entries(labels ?? {}));
}

function toShape({ table, keyNames, publishedColumns }: TableFormat): PublishedShape {
  const columns = publishedColumns.map(({ name, typeOid, modifier }) => ({ name, typeOid, modifier }));
  const identity = table.columns.filter(({ isIdentity }) => isIdentity).map(({ name }) => name);
  return { oid: table.oid, key: keyNames, columns, ...(!table.hasFullIdentity && { identity }) };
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
