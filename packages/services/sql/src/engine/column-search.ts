// Decides with which columns a statement runs, and whether it must run again.
//
// DuckDB needs the types before the first row, but without a schema only all rows can tell them. Reading a
// topic twice would double each query's cost. Trusting a sample would let `"page":404` decide the result
// if it happened to be sampled. So the sample is a guess, which the scans check:
//
//     guess --> run, and count the values --> do the counts give the same columns? --yes--> result
//                ^                                     | no
//                +-------------------------------------+
//
// Columns that hold every value can still fail a statement. One `"ms":1.5` makes a decimal, which epoch_ms()
// rejects. #listAttempts() therefore has further choices, each with a notice if it loses a value.
//
// Invariant: a result comes from the first attempt that does not fail, given the counts of the scanned rows.

import { foldCase } from '../columns/field-names.ts';
import type { ColumnChoice, ColumnInference, ColumnUsage, ScanBounds, Table } from '../tables/table.ts';
import { hasDecimals } from './rounded-decimals.ts';

export interface Attempt extends ColumnChoice {
  /** Whether decimals are read as doubles. */
  readonly roundsDecimals?: boolean;
  /** Whether a rare field keeps a name that has another meaning in the query. */
  readonly keepsRareNames?: boolean;
}

/** An error that other columns might avoid. */
export interface TypeFailure {
  readonly message: string;
  readonly isOverflow: boolean;
}

const MAX_RUNS = 32;

export class ColumnSearch {
  attempt: Attempt = {};
  /** By table. Undefined until DuckDB has planned the statement once. */
  bounds: readonly ScanBounds[] | undefined;
  readonly #tables: readonly Table[];
  readonly #inferences: readonly ColumnInference[];
  readonly #usage: ColumnUsage;
  /** The messages by fingerprint. */
  readonly #failures = new Map<string, string>();
  #fingerprint: string;
  #hasOverflowed = false;
  #runs = 1;

  /** @param tables one for each use in the statement */
  constructor(tables: readonly Table[], usage: ColumnUsage) {
    this.#tables = tables;
    this.#inferences = [...new Set(tables)].flatMap(({ inference }) => inference ?? []);
    this.#usage = usage;
    this.#fingerprint = this.#toFingerprint({});
  }

  get canChange(): boolean {
    return this.#inferences.length > 0 || this.#hasDecimals();
  }

  /** The error with the preferred columns. A later attempt can fail for a reason of its own. */
  get preferredFailure(): string | undefined {
    return this.#failures.get(this.#toFingerprint({}));
  }

  /** For a statement that can run only once. */
  async useWholeTables(): Promise<void> {
    for (const inference of this.#inferences) {
      await inference.countTable();
      inference.apply({ usesWholeTable: true });
    }
  }

  /** Counts the rows that the scans have yet to read. */
  async countAhead(): Promise<void> {
    for (const [index, { inference }] of this.#tables.entries())
      await inference?.countScan(this.bounds?.[index] ?? {});
  }

  /** Returns whether there are other columns to try. */
  async onFailure({ message, isOverflow }: TypeFailure): Promise<boolean> {
    this.#failures.set(this.#fingerprint, message);
    this.#hasOverflowed ||= isOverflow;
    if (this.bounds !== undefined) await this.countAhead();
    return await this.update();
  }

  /** Gives the tables the best columns for their current counts. Returns whether those are new. */
  async update(): Promise<boolean> {
    if (this.#runs >= MAX_RUNS) return false;
    for (const attempt of this.#listAttempts()) {
      if (attempt.usesWholeTable) for (const inference of this.#inferences) await inference.countTable();
      const fingerprint = this.#toFingerprint(attempt);
      if (this.#failures.has(fingerprint)) continue;
      if (fingerprint === this.#fingerprint) return false;
      for (const inference of this.#inferences) inference.apply(attempt);
      this.attempt = attempt;
      this.#fingerprint = fingerprint;
      this.#runs++;
      return true;
    }
    return false;
  }

  /** Most of them give the same columns, and so cause no run. */
  *#listAttempts(): Generator<Attempt> {
    const hasTightScales = this.#hasOverflowed;
    for (const usesWholeTable of [false, true]) {
      const exact = { usesWholeTable, hasTightScales };
      yield { usesWholeTable };
      yield exact;
      yield { ...exact, keepsRareNames: true };
      yield { ...exact, roundsDecimals: this.#hasOverflowed };
      for (const name of this.#usage.names) yield { ...exact, narrowed: { name: foldCase(name) } };
      yield { ...exact, narrowed: 'all' };
      yield { ...exact, narrowed: 'all', roundsDecimals: this.#hasOverflowed };
    }
  }

  #toFingerprint(attempt: Attempt): string {
    const layouts = this.#inferences.map((inference) => inference.preview(attempt));
    const rareNames = layouts.map((layout) => (attempt.keepsRareNames ? [] : layout.rareNames));
    return JSON.stringify([
      layouts.map(({ fingerprint }) => fingerprint),
      rareNames,
      attempt.roundsDecimals === true,
    ]);
  }

  #hasDecimals(): boolean {
    return this.#tables.some(({ columns }) => columns.some(({ type }) => hasDecimals(type)));
  }
}
