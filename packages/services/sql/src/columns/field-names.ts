// Gives the fields of records their names in SQL. JSON distinguishes `page` from `PAGE`, but DuckDB does not.
//
// Invariant: the names are distinct for DuckDB, not empty, and valid in its C API.

import type { ColumnUsage } from '../tables/table.ts';

export interface NameCandidate {
  readonly field: string;
  readonly isDeclared: boolean;
  readonly isRare: boolean;
  /** The number of records that have the field. */
  readonly records: number;
}

const SUFFIX = /_\d+$/;
const SELECT_ALL: ColumnUsage = {
  hasWildcard: true,
  hasSubquery: false,
  names: new Set(),
  wholeNames: new Set(),
  integerNames: new Set(),
};

export class FieldNames {
  readonly usage: ColumnUsage;
  /** The results of `toKey()` for the fields that the query can mean. */
  readonly keys: ReadonlySet<string>;
  readonly #wholeKeys: ReadonlySet<string>;
  /** Has `ID` if the query names `ID_1`. */
  readonly #suffixed: ReadonlySet<string>;

  constructor(usage = SELECT_ALL) {
    const toKeys = (names: ReadonlySet<string>): Set<string> =>
      new Set([...names].flatMap((name) => [name, name.replace(SUFFIX, '')]).map(toKey));
    this.usage = usage;
    this.keys = toKeys(usage.names);
    this.#wholeKeys = toKeys(usage.wholeNames);
    this.#suffixed = new Set(
      [...usage.names].filter((name) => SUFFIX.test(name)).map((name) => name.replace(SUFFIX, '')),
    );
  }

  /** Returns whether the query names the field in any spelling. */
  isNamed(field: string): boolean {
    return this.keys.has(toKey(field));
  }

  isSpelled(field: string): boolean {
    return this.usage.names.has(field);
  }

  /** Returns false if the query reads at most some named parts of the field, as in `customer.city`. */
  isReadWhole(field: string): boolean {
    return this.#wholeKeys.has(toKey(field));
  }

  /** Returns whether the query reads the field by a name with a suffix. */
  isSuffixed(field: string): boolean {
    return this.#suffixed.has(field);
  }

  /**
   * Names each field. Of several spellings, the declared one keeps its name, or else the query's,
   * or else the most frequent. The others get a suffix, as does a reserved name: `PAGE_1`, `_time_1`.
   */
  assign(candidates: readonly NameCandidate[], reservedNames: readonly string[] = []): Map<string, string> {
    const ranked = candidates.toSorted(
      (a, b) =>
        Number(b.isDeclared) - Number(a.isDeclared) ||
        Number(this.isSpelled(b.field)) - Number(this.isSpelled(a.field)) ||
        Number(this.isSuffixed(a.field)) - Number(this.isSuffixed(b.field)) ||
        b.records - a.records,
    );
    const used = new Set(['', ...reservedNames.map(toKey)]);
    const names = new Map<string, string>();
    const tryName = (field: string, name: string): void => {
      if (names.has(field) || used.has(toKey(name))) return;
      used.add(toKey(name));
      names.set(field, sanitize(name));
    };
    const addSuffix = ({ field }: NameCandidate): void => {
      for (let suffix = 1; !names.has(field); suffix++) tryName(field, `${field}_${suffix}`);
    };
    // One record with a field `ID_1` must not take that name from the field `ID` of all others.
    const mustWait = ({ field, isRare }: NameCandidate): boolean => isRare && SUFFIX.test(field);
    for (const each of ranked) if (!mustWait(each)) tryName(each.field, each.field);
    for (const each of ranked) if (!each.isRare) addSuffix(each);
    for (const { field } of ranked) tryName(field, field);
    for (const each of ranked) if (this.isSuffixed(each.field)) addSuffix(each);
    for (const each of ranked) addSuffix(each);
    return names;
  }

  assignDeclared(fields: Iterable<string>, reservedNames?: readonly string[]): Map<string, string> {
    return this.assign(
      Array.from(fields, (field) => ({ field, isDeclared: true, isRare: false, records: 0 })),
      reservedNames,
    );
  }
}

/** Returns the form in which DuckDB compares names. It ignores the case of ASCII letters only. */
export function foldCase(name = ''): string {
  return name.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}

/** Returns a text that is equal for fields whose names collide. */
export function toKey(field: string): string {
  return foldCase(sanitize(field));
}

function sanitize(field: string): string {
  return field.toWellFormed().replaceAll('\0', '\uFFFD');
}
