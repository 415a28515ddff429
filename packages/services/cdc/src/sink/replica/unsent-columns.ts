// Reports the columns of replicas that their sources do not send. A sink that may not alter its tables keeps
// the last values of a column that the source has dropped.
//
// Such a sink can lack the privilege to create a table. Each finding is therefore stored in the offsets
// table, in a row whose partition is -1, and whose topic is followed by a space and the table.
//
// Invariant: a table's latest event decides, in whichever order the partitions arrive.

import { isDeepStrictEqual } from 'node:util';
import type { EventPosition } from '@moldau/change-events';
import type { Change } from '../changes.ts';
import { type Query, quoteIdentifier } from '../../database/postgres-database.ts';
import type { TablePlan } from '../rows.ts';
import { quoteTable, readTable, type TableDefinition } from '../table-definition.ts';
import { isBefore } from './source-shape.ts';

const MAX_TABLES = 10_000;
const MAX_LISTED_TABLES = 10;

interface Written {
  readonly record: { readonly topic: string };
  readonly change: Change;
}

interface Finding {
  readonly table: string;
  /** After the transforms. */
  readonly topic: string;
  readonly position: EventPosition;
  readonly unsent: readonly string[];
}

interface UnsentColumnsOptions {
  readonly connector: string;
  readonly offsetsTable: string;
  /** Returns false for a column that the config excludes. */
  readonly includes: (column: string, topic: string) => boolean;
}

/** The writers of all partitions use one instance. */
export class UnsentColumns {
  readonly #options: UnsentColumnsOptions;
  readonly #tables = new Map<string, Finding>();
  /** The columns of each table's stored finding. */
  readonly #stored = new Map<string, readonly string[]>();

  constructor(options: UnsentColumnsOptions) {
    this.#options = options;
  }

  get warning(): string | undefined {
    const statements = [...this.#tables]
      .filter(([, { unsent }]) => unsent.length > 0)
      .slice(0, MAX_LISTED_TABLES)
      .map(([table, { unsent }]) => {
        const drops = unsent.map((name) => `DROP ${quoteIdentifier(name)}`);
        return `ALTER TABLE ${quoteTable(table)} ${drops.join(', ')};`;
      });
    if (statements.length === 0) return undefined;
    return (
      'The replica has columns that the latest events lack, so their values can be stale. Add its own ' +
      `columns to "field.exclude.list". If the source has dropped them, run: ${statements.join(' ')}`
    );
  }

  /** Restores the findings of a topic, except for the columns that were dropped or excluded since. */
  async load(query: Query, topic: string): Promise<void> {
    const { offsetsTable, connector } = this.#options;
    const { rows } = await query<{ finding: Finding }>(
      `select history::json as finding from ${quoteTable(offsetsTable)} where connector = $1 and "partition" = -1 and starts_with(topic, $2)`,
      [connector, `${topic} `],
    );
    for (const { finding } of rows) {
      const existing = await readTable(query, finding.table);
      if (existing !== undefined && this.#add(finding, existing))
        this.#stored.set(finding.table, finding.unsent);
    }
  }

  /** Call it within the transaction of each batch of a topic, and call the result after its commit. */
  async observe(
    query: Query,
    topic: string,
    batch: readonly Written[],
    plans: ReadonlyMap<string, TablePlan>,
  ): Promise<() => void> {
    const { offsetsTable, connector } = this.#options;
    const written: Finding[] = [];
    for (const table of [...plans.keys()].sort()) {
      const { existing } = plans.get(table)!;
      const last = batch.findLast(({ change }) => change.table === table && change.action !== 'delete');
      if (last?.change.event === undefined || existing === undefined) continue;
      const { position, columns } = last.change.event;
      const unsent = [...new Set(existing.columns.keys()).difference(new Set(columns))];
      this.#add({ table, topic: last.record.topic, position, unsent }, existing);
      const finding = this.#tables.get(table);
      if (finding === undefined || isDeepStrictEqual(finding.unsent, this.#stored.get(table) ?? [])) continue;
      await query(
        `insert into ${quoteTable(offsetsTable)} (connector, topic, "partition", next, history) values ($1, $2, -1, 0, $3) on conflict (connector, topic, "partition") do update set history = $3`,
        [connector, `${topic} ${table}`, JSON.stringify(finding)],
      );
      written.push(finding);
    }
    return () => {
      for (const { table, unsent } of written) this.#stored.set(table, unsent);
    };
  }

  /** Returns false if it has ignored the finding. */
  #add(finding: Finding, { columns }: TableDefinition): boolean {
    const { table, topic, position } = finding;
    const known = this.#tables.get(table);
    if (known === undefined ? this.#tables.size === MAX_TABLES : isBefore(position, known.position))
      return false;
    const unsent = finding.unsent.filter(
      (name) => columns.get(name)?.generated === null && this.#options.includes(name, topic),
    );
    this.#tables.set(table, { ...finding, unsent });
    return true;
  }
}
