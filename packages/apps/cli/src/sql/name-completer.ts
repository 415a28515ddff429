// Completes topics where a statement expects a table, and elsewhere the columns of the statement's tables.
//
// Invariant: a failed lookup gives no candidates, and no error.

import {
  findTables,
  findTableStart,
  quoteAlways,
  quoteName,
  quoteTopic,
  TABLE_FUNCTIONS,
} from '@moldau/sql/sql-text';
import { waitOrAbort } from '../command/abort.ts';

/** readline reads no keys while it waits. A lookup of columns continues, and a later Tab gets its result. */
const MAX_WAIT_MS = 5000;

interface NameSource {
  listTopics(signal: AbortSignal): Promise<readonly string[]>;
  /** Returns the arguments of each `store()`. */
  listStores(signal: AbortSignal): Promise<readonly string[]>;
  listColumns(table: string, signal: AbortSignal): Promise<readonly string[]>;
}

export class NameCompleter {
  readonly #source: NameSource;
  /** By table. Each lookup starts a process, so it is done once for each statement. */
  readonly #columns = new Map<string, Promise<readonly string[]>>();
  #lookups = new AbortController();
  /** SELECT precedes FROM, so the tables of the previous statement are the best guess. */
  #previousTables: readonly string[] = [];

  constructor(source: NameSource) {
    this.#source = source;
  }

  /** Takes the text before and after the cursor. Returns the candidates, and the text that they replace. */
  async complete(before: string, after: string): Promise<[string[], string]> {
    const signal = AbortSignal.timeout(MAX_WAIT_MS);
    const [, typedStore] = /\bstore\(([^()]*)$/i.exec(before) ?? [];
    if (typedStore !== undefined) {
      const stores = await this.#source.listStores(signal).catch(() => []);
      return [stores.filter((store) => store.startsWith(typedStore.replace(/^'?/, "'"))), typedStore];
    }
    const { within, typed: typedTable } = findTableStart(before) ?? {};
    if (typedTable !== undefined) {
      const topics = await this.#source.listTopics(signal).catch(() => []);
      const functions = TABLE_FUNCTIONS.map((name) => `${name}(`).filter(
        (name) => within === undefined && name.startsWith(typedTable),
      );
      return [[...matchNames(topics, typedTable, quoteTopic), ...functions], typedTable];
    }
    const [typed] = /"?[\p{L}\p{N}_]*$/u.exec(before)!;
    let columns: readonly string[] = [];
    const lookups = Promise.all(this.#findTables(before + after).map((table) => this.#listColumns(table)));
    await waitOrAbort(
      lookups.then((names) => void (columns = names.flat())),
      signal,
    );
    return [matchNames(columns, typed, quoteName), typed];
  }

  endStatement(statement: string): void {
    this.#previousTables = this.#findTables(statement);
    this.cancelLookups();
  }

  cancelLookups(): void {
    this.#lookups.abort();
    this.#lookups = new AbortController();
    this.#columns.clear();
  }

  #listColumns(table: string): Promise<readonly string[]> {
    const lookup =
      this.#columns.get(table) ?? this.#source.listColumns(table, this.#lookups.signal).catch(() => []);
    this.#columns.set(table, lookup);
    return lookup;
  }

  #findTables(statement: string): readonly string[] {
    const tables = findTables(statement);
    return tables.length > 0 ? tables : this.#previousTables;
  }
}

/** readline replaces the typed text with the candidates' common prefix, so all or none of them are quoted. */
function matchNames(names: readonly string[], typed: string, quote: (name: string) => string): string[] {
  const prefix = typed.replace('"', '');
  const matches = [...new Set(names)]
    .filter((name) => name.startsWith(prefix) && !/\p{Cc}/u.test(name))
    .sort();
  if (prefix === typed && matches.every((name) => quote(name) === name)) return matches;
  return matches.map(typed === '' ? quote : quoteAlways);
}
