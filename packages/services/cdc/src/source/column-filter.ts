// Decides which columns "column.exclude.list" omits, and which have a mask. It does no I/O.
//
// A pattern names a column, but a migration can rename the column or its table. The filter therefore stores
// the table's OID and the column's number for each match. The stream has only the names of its time, so a
// column with an unknown name is located between its neighbors.
//
// Invariants:
// - The source publishes no row while the config has a pattern that has never matched a column.
// - A column that a pattern has matched keeps its rule, under any name, while the config has that pattern.
// - A column of the stream gets a rule if it can be a column of that rule.

import { ConnectorFailure, type SourceOffset } from '@moldau/connect/toolkit';
import { type ColumnRule, qualify, type TableName, textOf } from './capture-config.ts';
import type { Attribute, TableAttributes } from './server/attributes.ts';

/** A table as the stream or a snapshot has it, with the columns that the catalog has now. */
interface FilteredTable extends TableName {
  readonly oid: number;
  readonly columns: readonly { readonly name: string }[];
  readonly current: TableAttributes | undefined;
}

/** `name` is the name that the pattern has matched. */
type Match = readonly [number: number, name: string];

interface Rule extends ColumnRule {
  /** By the table's OID. */
  readonly matches: Map<number, readonly Match[]>;
}

type StoredRules = Readonly<Record<string, Readonly<Record<string, readonly Match[]>>>>;

const MAX_WARNINGS = 100;

export class ColumnFilter {
  readonly #rules: readonly Rule[];
  readonly #warnings = new Set<string>();
  #isChanged: boolean;

  /** @throws ConnectorFailure if the stored state is malformed */
  constructor(configured: readonly ColumnRule[], stored?: SourceOffset) {
    try {
      const rules = new Map(Object.entries((stored?.['rules'] ?? {}) as StoredRules));
      this.#rules = configured.map((rule) => ({
        ...rule,
        matches: new Map(
          Object.entries(rules.get(rule.pattern.source) ?? {}).map(([oid, list]) => [Number(oid), [...list]]),
        ),
      }));
      this.#isChanged = rules.size !== configured.length;
    } catch (cause) {
      throw new ConnectorFailure(
        'The stored state of the excluded columns is malformed. Reset the offsets.',
        {
          cause,
        },
      );
    }
  }

  get warnings(): string[] {
    return [...this.#warnings];
  }

  /** Applies the patterns to all tables. Returns a problem for each pattern that has never matched. */
  check(tables: readonly TableAttributes[]): string[] {
    return this.#rules.flatMap((rule) => {
      if (tables.filter((table) => this.#match(rule, table)).length > 0) return [];
      const text = textOf(rule.pattern);
      if (rule.matches.size === 0)
        return `No column matches ${text} of "${configOf(rule)}", so the source could publish a column that you want to hide. Write the column's current name as schema.table.column, or remove the pattern.`;
      this.#warn(
        `No column matches ${text} of "${configOf(rule)}" any more. A renamed column stays hidden, but a new column does not. Update the pattern.`,
      );
      return [];
    });
  }

  /** Returns the rules of the columns to omit or to mask, by index. */
  findRules(table: FilteredTable): ReadonlyMap<number, ColumnRule> {
    const found = new Map<number, ColumnRule>();
    if (this.#rules.length === 0) return found;
    const attributes = table.current?.attributes ?? [];
    const numbers = table.columns.map(({ name }) => attributes.find((each) => each.name === name)?.number);
    const names = table.columns.map(({ name }) => name);
    for (const rule of this.#rules) {
      if (table.current !== undefined) this.#match(rule, table.current);
      const direct = [...names.keys()].filter((index) =>
        rule.pattern.test(`${qualify(table)}.${names[index]}`),
      );
      for (const index of direct) {
        if (!found.has(index)) found.set(index, rule);
        const name = names[index]!;
        if (rule.matches.get(table.oid)?.some(([, matched]) => matched === name) === true) continue;
        // The column or its table was renamed before the source has seen it in the catalog.
        const renamed = attributes.find(({ number }) => canHaveNumber(numbers, index, number));
        if (renamed !== undefined) this.#add(rule, table.oid, { number: renamed.number, name });
      }
      for (const [number, matched] of rule.matches.get(table.oid) ?? []) {
        const named = [...names.keys()].filter((at) => names[at] === matched || numbers[at] === number);
        const possible = [...names.keys()].filter((at) => canHaveNumber(numbers, at, number));
        for (const index of named.length > 0 ? named : possible) {
          if (!found.has(index)) found.set(index, rule);
          if (names[index] !== matched && !direct.includes(index))
            this.#warn(
              `The source ${rule.mask === undefined ? 'omits' : 'masks'} ${qualify(table)}.${names[index]}, because it can be the column ${matched} under another name. Update "${configOf(rule)}".`,
            );
        }
      }
    }
    return found;
  }

  /** Returns the rule of a column of the current catalog, if it has one. */
  findRule(table: TableName & { readonly oid: number }, { number, name }: Attribute): ColumnRule | undefined {
    return this.#rules.find(
      ({ pattern, matches }) =>
        pattern.test(`${qualify(table)}.${name}`) ||
        matches.get(table.oid)?.some(([each]) => each === number) === true,
    );
  }

  /** Returns the state to store, if it has changed since the last call. */
  toOffset(): SourceOffset | undefined {
    if (!this.#isChanged) return undefined;
    this.#isChanged = false;
    const rules = this.#rules.map(({ pattern, matches }) => [pattern.source, Object.fromEntries(matches)]);
    return { rules: Object.fromEntries(rules) as StoredRules };
  }

  /** Records the columns of a table that a pattern matches. Returns whether there are any. */
  #match(rule: Rule, { oid, names, attributes }: TableAttributes): boolean {
    const found = attributes.filter(({ name }) =>
      names.some((table) => rule.pattern.test(`${table}.${name}`)),
    );
    for (const attribute of found) this.#add(rule, oid, attribute);
    return found.length > 0;
  }

  #add({ matches }: Rule, oid: number, { number, name }: Attribute): void {
    const known = matches.get(oid) ?? [];
    if (known.some(([each]) => each === number)) return;
    matches.set(oid, [...known, [number, name]]);
    this.#isChanged = true;
  }

  #warn(warning: string): void {
    if (this.#warnings.size < MAX_WARNINGS) this.#warnings.add(warning);
  }
}

function configOf({ mask }: ColumnRule): string {
  return mask?.name ?? 'column.exclude.list';
}

/**
 * Returns whether a column of the stream can have a number. The columns are in the order of their numbers.
 *
 * @param numbers the number of each column, or undefined if the catalog no longer has its name
 */
function canHaveNumber(numbers: readonly (number | undefined)[], index: number, number: number): boolean {
  if (numbers[index] !== undefined) return numbers[index] === number;
  return (
    index < number &&
    numbers.every((other, at) => other === undefined || (at < index ? other < number : other > number))
  );
}
