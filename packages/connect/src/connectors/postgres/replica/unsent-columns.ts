// Reports the columns of replicas that their sources do not send. A sink that may not alter its tables keeps
// the last values of a column that the source has dropped. It does no I/O.
//
// Invariant: a table's latest event decides, in whichever order the partitions arrive.

import type { Change, EventPosition } from '../changes.ts';
import type { TablePlan } from '../rows.ts';
import { quoteIdentifier, quoteTable, type TableDefinition } from '../table-definition.ts';
import { isBefore } from './source-shape.ts';

const MAX_TABLES = 10_000;
const MAX_LISTED_TABLES = 10;

interface Written {
  readonly record: { readonly topic: string };
  readonly change: Change;
}

/** The writers of all partitions use one instance. */
export class UnsentColumns {
  readonly #includes: (column: string, topic: string) => boolean;
  readonly #tables = new Map<string, { readonly position: EventPosition; readonly unsent: string[] }>();

  /** @param includes returns false for a column that the config excludes */
  constructor(includes: (column: string, topic: string) => boolean) {
    this.#includes = includes;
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

  /** Call it with each committed batch. */
  observe(batch: readonly Written[], plans: ReadonlyMap<string, TablePlan>): void {
    for (const [table, { existing }] of plans) {
      const last = batch.findLast(({ change }) => change.table === table && change.action !== 'delete');
      if (last !== undefined && existing !== undefined)
        this.#compare(last.change, last.record.topic, existing);
    }
  }

  #compare({ table, event }: Change, topic: string, { columns }: TableDefinition): void {
    if (event === undefined) return;
    const known = this.#tables.get(table);
    if (known === undefined && this.#tables.size === MAX_TABLES) return;
    if (known !== undefined && isBefore(event.position, known.position)) return;
    const sent = new Set(event.columns);
    const unsent = [...columns]
      .filter(([name, { generated }]) => generated === null && !sent.has(name) && this.#includes(name, topic))
      .map(([name]) => name);
    this.#tables.set(table, { position: event.position, unsent });
  }
}
