// A database whose owner is no superuser, and the comparison of its tables with their topics.
import type { RawConfig } from '@moldau/connect';
import { type Fixture, type Json, type RawRecord, toEvent } from '../fixture.ts';

export class MigratedDatabase {
  readonly #fixture: Fixture;
  readonly #owner: string;
  readonly #topics = new Map<string, RawRecord[]>();
  readonly #operations = new Map<string, string[]>();

  private constructor(fixture: Fixture) {
    this.#fixture = fixture;
    this.#owner = `${fixture.name}_owner`;
  }

  static async create(f: Fixture, schema: string): Promise<MigratedDatabase> {
    const database = new MigratedDatabase(f);
    const owner = database.#owner;
    await f.sql(`create role ${owner} login replication; alter database ${f.name} owner to ${owner}`);
    await database.sql(schema);
    return database;
  }

  sql(text: string): Promise<Record<string, Json>[]> {
    return this.#fixture.sql(`set role ${this.#owner}; ${text}`);
  }

  start(overrides: RawConfig = {}): Promise<void> {
    const f = this.#fixture;
    return f.start({ 'connection.url': f.postgres.url(f.name, this.#owner), ...overrides });
  }

  /** Returns the operations of a table's events so far, such as `rrd`. */
  listOperations(table: string): string {
    const operations = this.#operations.get(table) ?? [];
    this.#operations.set(table, operations);
    for (const record of this.#follow(table).slice(operations.length))
      operations.push(toEvent(record).value?.op ?? '');
    return operations.join('');
  }

  /** Waits until a consumer of the topic has the table's rows. A missing field equals null. */
  async waitUntilEqual(table: string): Promise<void> {
    const expected = (await this.sql(`select to_jsonb(t) as row from ${table} t`)).map(({ row }) =>
      toText(row),
    );
    const records = this.#follow(table);
    const rows = new Map<string, string>();
    let applied = 0;
    const isEqual = (): boolean => {
      for (const { key, value } of records.slice(applied).map(toEvent))
        if (value?.op === 't') rows.clear();
        else if (value?.after) rows.set(JSON.stringify(key), toText(value.after));
        else rows.delete(JSON.stringify(key));
      applied = records.length;
      return [...rows.values()].sort().join() === expected.toSorted().join();
    };
    await this.#fixture.until(isEqual).catch((cause: unknown) => {
      throw new Error(`${table} has ${expected.join()}, but its topic has ${[...rows.values()].join()}`, {
        cause,
      });
    });
  }

  #follow(table: string): RawRecord[] {
    const f = this.#fixture;
    if (!this.#topics.has(table)) this.#topics.set(table, f.follow(`${f.name}.public.${table}`));
    return this.#topics.get(table)!;
  }
}

/** Describes a row, so that a missing field equals null. */
export function toText(row: object): string {
  const fields = Object.entries(row).filter(([, value]) => value !== null);
  return JSON.stringify(
    fields.sort(([a], [b]) => a.localeCompare(b)),
    (_, value) => (typeof value === 'bigint' ? Number(value) : value),
  );
}
