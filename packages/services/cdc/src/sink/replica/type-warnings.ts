// Reports the columns that lack the type of their source, because the destination cannot have it, or because
// the table is older than the sink. Their values are complete, but they can compare and sort differently.

import type { SourceType, SourceTypes } from '@moldau/change-events/types';
import type { Logger } from '@moldau/client';
import type { TablePlan } from '../rows.ts';
import type { Column, TableDefinition } from '../table-definition.ts';
import { familyOf } from '../column-types.ts';
import { hasSameOrder } from './enum-labels.ts';
import { toColumnType } from './type-changes.ts';

const MAX_TABLES = 1000;
const MAX_LISTED_COLUMNS = 10;

/** The writers of all partitions use one instance. */
export class TypeWarnings {
  /** What keeps an enum from having exactly the labels of its source, by its name. */
  readonly enums = new Map<string, string>();
  readonly #logger: Logger;
  readonly #tables = new Map<string, readonly string[]>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get warning(): string | undefined {
    const columns = [...this.#tables.values()].flat().slice(0, MAX_LISTED_COLUMNS);
    const sentences = [...this.enums]
      .slice(0, MAX_LISTED_COLUMNS)
      .map(
        ([name, reason]) =>
          `The sink cannot give the enum ${name} the exact labels of its source: ${reason}.`,
      );
    if (columns.length > 0)
      sentences.push(
        `Some columns have all values of their source, but can sort differently: ${columns.join('; ')}.`,
        'Alter these columns, after creating any missing type, extension or collation.',
      );
    return sentences.join(' ') || undefined;
  }

  /** Call it with the tables of each batch. */
  observe(plans: ReadonlyMap<string, TablePlan>): void {
    for (const [table, { existing, declared }] of plans)
      if (existing && declared.types) this.#observe(table, existing, declared.types);
  }

  #observe(table: string, definition: TableDefinition, types: SourceTypes): void {
    const columns = [...types]
      .flatMap(([name, type]) => {
        const column = definition.columns.get(name);
        const difference = column && describeDifference(column, type);
        return difference === undefined ? [] : `${table}.${name} ${difference}`;
      })
      .slice(0, MAX_LISTED_COLUMNS);
    const known = this.#tables.get(table);
    this.#tables.delete(table);
    if (columns.length === 0 || this.#tables.size === MAX_TABLES) return;
    this.#tables.set(table, columns);
    if (known?.join() !== columns.join())
      this.#logger.warn(
        { event: 'sink.types_differ', table, columns },
        'columns lack the types of their source',
      );
  }
}

function describeDifference(column: Column, type: SourceType): string | undefined {
  if (column.enum && !hasSameOrder(column.enum.labels, type.labels ?? []))
    return `has the labels of ${type.name} in another order`;
  if (type.collation !== undefined && !column.collation) return `lacks the collation ${type.collation}`;
  if (familyOf(column) === familyOf(toColumnType(type)) || type.name === '') return undefined;
  return `is ${column.declared} instead of ${type.name}${type.isArray ? '[]' : ''}`;
}
