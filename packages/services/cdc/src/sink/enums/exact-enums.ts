// Gives the enums of a replica exactly the labels of their sources, at the end of a complete round. Until
// then an enum only gains labels, and another order needs a second enum (see destination-types.ts).
//
// Invariants:
// - An enum that cannot be replaced stays as it is, with a warning, and the round commits.
// - It runs no query while the enums of the written tables equal their sources.

import type { SourceType } from '@moldau/change-events/types';
import { errorMessage, RetriableError, type SinkContext } from '@moldau/connect/toolkit';
import { isDeepStrictEqual } from 'node:util';
import { type Query, quoteIdentifier } from '../../database/postgres-database.ts';
import { hasSameOrder, toEscapeString, toVersionPrefix } from '../replica/enum-labels.ts';
import { isBefore } from '../replica/source-shape.ts';
import type { TypeWarnings } from '../replica/type-warnings.ts';
import type { RoundTransaction } from '../round/round-transaction.ts';
import type { TablePlan } from '../rows.ts';
import { readTable } from '../table-definition.ts';
import {
  type EnumColumn,
  isInTable,
  listEnumColumns,
  mayHaveRows,
  readFollowedTables,
} from './enum-columns.ts';
import { findObstacle, replaceEnum } from './replace-enum.ts';

interface ExactEnumsOptions extends Pick<SinkContext<never>, 'clock' | 'logger'> {
  readonly offsetsTable: string;
  readonly typeWarnings: Pick<TypeWarnings, 'enums'>;
}

/** The enum with the source's name, or one that the sink has created beside it. */
interface Version {
  readonly type: string;
  readonly name: string;
  readonly schema: string;
  readonly labels: readonly string[];
}

/** The last rows with a former label usually change within a few rounds. */
const QUICK_RETRIES = 10;
/** An attempt can scan tables. A copy, a truncate or another list of labels ends the wait. */
const RETRY_MS = 60_000;
/** An attempt that has failed can have locked and rewritten tables. */
const RETRY_REWRITE_MS = 3_600_000;
const MAX_ENUMS = 1000;
const VERSIONS_QUERY = `
select oid::regtype::text as type, typname as name, typnamespace::regnamespace::text as schema,
  array(select enumlabel::text from pg_enum where enumtypid = t.oid order by enumsortorder) as labels
from pg_type t where typtype = 'e' and (typname = $2::text or starts_with(typname, $3)) and pg_has_role(typowner, 'usage')
  and typnamespace = (select typnamespace from pg_type where oid = to_regtype($1))
order by typname = $2::text desc, oid`;

/** The writers of all partitions use one instance. */
export class ExactEnums {
  readonly #options: ExactEnumsOptions;
  /** A column of each enum that differs, by the name of its source. */
  readonly #due = new Map<string, { readonly table: string; readonly column: string }>();
  readonly #retries = new Map<string, { readonly failures: number; readonly atMs: number }>();
  readonly #declared = new Map<string, SourceType['labels']>();

  constructor(options: ExactEnumsOptions) {
    this.#options = options;
  }

  /**
   * Call it with the tables of each batch.
   *
   * @param reloads whether the batch has a copied row or a truncate
   */
  observe(round: RoundTransaction, plans: ReadonlyMap<string, TablePlan>, reloads: boolean): void {
    for (const [table, { existing, declared }] of plans)
      for (const [column, { name, labels }] of declared.types ?? []) {
        const { enum: used, ownName = '' } = (labels && existing?.columns.get(column)) ?? {};
        if (!used?.isOwned || (ownName !== name && !ownName.startsWith(toVersionPrefix(name)))) continue;
        const retry = this.#retries.get(name);
        if (retry === undefined && ownName === name && isDeepStrictEqual(used.labels, labels)) continue;
        const key = `${table} ${column}`;
        const isNews = reloads || !isDeepStrictEqual(this.#declared.get(key), labels);
        if (!isNews && this.#options.clock.monotonic() < (retry?.atMs ?? 0)) continue;
        if (this.#declared.size === MAX_ENUMS) this.#declared.clear();
        this.#declared.set(key, labels);
        if (this.#due.size < MAX_ENUMS) this.#due.set(name, { table, column });
      }
    if (this.#due.size === 0) return;
    round.addFinalStep('exact enums', async (isComplete) => {
      if (isComplete) await round.use((query) => this.#settleAll(query, round));
    });
  }

  async #settleAll(query: Query, round: RoundTransaction): Promise<void> {
    for (const [name, { table, column }] of this.#due) {
      let reason: string | undefined;
      let delayMs: number | undefined;
      await query('begin');
      try {
        const used = (await readTable(query, table))?.columns.get(column)?.enum;
        if (used) reason = await this.#settle(query, used.type, name);
        await query('commit');
      } catch (error) {
        if (error instanceof RetriableError) throw error;
        await query('rollback');
        reason = errorMessage((error as Error).cause ?? error).replace(/\.$/, '');
        delayMs = RETRY_REWRITE_MS;
      }
      round.onCommit(() => this.#onSettled(name, reason, delayMs));
    }
  }

  #onSettled(name: string, reason: string | undefined, delayMs?: number): void {
    const { clock, logger, typeWarnings } = this.#options;
    const known = typeWarnings.enums.get(name);
    const { failures = 0 } = this.#retries.get(name) ?? {};
    for (const state of [this.#due, this.#retries, typeWarnings.enums]) state.delete(name);
    if (reason === undefined || this.#retries.size === MAX_ENUMS) return;
    const atMs = clock.monotonic() + (delayMs ?? (failures < QUICK_RETRIES ? 0 : RETRY_MS));
    this.#retries.set(name, { failures: failures + 1, atMs });
    typeWarnings.enums.set(name, reason);
    if (known !== reason)
      logger.warn(
        { event: 'sink.enum_differs', name, reason },
        'an enum lacks the exact labels of its source',
      );
  }

  /** Returns the obstacle, if there is one. */
  async #settle(query: Query, used: string, name: string): Promise<string | undefined> {
    const tables = await readFollowedTables(query, this.#options.offsetsTable);
    const { rows } = await query<Version>(VERSIONS_QUERY, [used, name, toVersionPrefix(name)]);
    const versions = new Map<Version, EnumColumn[]>();
    for (const version of rows) versions.set(version, await listEnumColumns(query, version.type, tables));
    const labels = findLatestLabels([...versions.values()].flat(), name);
    if (labels === undefined) return undefined;
    const exact = rows.find((version) => isDeepStrictEqual(version.labels, labels));
    const others = rows.filter((version) => version !== exact);
    for (const version of others) {
      const columns = versions.get(version)!;
      const removed = version.labels.filter((label) => !labels.includes(label));
      const obstacle =
        (await findOtherSource(query, columns, labels)) ??
        (await findObstacle(query, version.type, columns, removed));
      if (obstacle !== undefined) return obstacle;
    }
    let current = exact?.type ?? `${rows[0]!.schema}.${quoteIdentifier(`${toVersionPrefix(name)}new`)}`;
    if (exact === undefined)
      await query(`create type ${current} as enum (${labels.map(toEscapeString).join(', ')})`);
    for (const { type } of others) {
      await replaceEnum(query, type, current);
      current = type;
    }
    // A table can have the name.
    const keptName = (rows[0]!.name === name ? rows[0] : (exact ?? rows[0]))!.name;
    if (others.length > 0 && others.at(-1)!.name !== keptName)
      await query(`alter type ${current} rename to ${quoteIdentifier(keptName)}`);
    return undefined;
  }
}

/** The header of a later event can still lack a new label. */
function findLatestLabels(columns: readonly EnumColumn[], name: string): readonly string[] | undefined {
  const declared = columns
    .flatMap(({ source }) => source?.declared ?? [])
    .filter(({ type }) => type.name === name && type.labels !== undefined);
  if (declared.length === 0) return undefined;
  const latest = declared.reduce((a, b) => (isBefore(a.position, b.position) ? b : a)).type;
  return declared
    .filter(({ type }) => type.oid === latest.oid)
    .reduce((most, { type }) => (type.labels!.length > most.length ? type.labels! : most), latest.labels!);
}

/** An empty table has had no event since the migration, so it goes with the others. */
async function findOtherSource(
  query: Query,
  columns: readonly EnumColumn[],
  labels: readonly string[],
): Promise<string | undefined> {
  for (const column of columns.filter(isInTable)) {
    const own = column.source?.declared?.type.labels ?? [];
    const fits = hasSameOrder(own, labels) && own.every((label) => labels.includes(label));
    if (!fits && (await mayHaveRows(query, column)))
      return `the events of ${column.table} declare other labels`;
  }
  return undefined;
}
