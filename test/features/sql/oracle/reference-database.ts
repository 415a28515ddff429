// Holds the rows of the topics in PostgreSQL, and compares a result with PostgreSQL's.
//
// Invariant: the comparison ignores the order of rows and the notation of a value, but never rounds one.
import assert from 'node:assert/strict';
import pg from 'pg';

export const TIME_ZONE = 'Europe/Berlin';
const { BOOL, FLOAT8, JSONB, NUMERIC, TIMESTAMPTZ }: Record<keyof typeof pg.types.builtins, number> =
  pg.types.builtins;
const TEXT_ARRAY = 1009;
const MAX_REPORTED_ROWS = 2;

type Row = readonly (string | null)[];

export class ReferenceDatabase {
  readonly #client: pg.Client;

  constructor(client: pg.Client) {
    this.#client = client;
  }

  async createTables(names: readonly string[]): Promise<void> {
    await this.#client.query(`set time zone '${TIME_ZONE}'; create type address as (city text, floor int)`);
    for (const name of names)
      await this.#client.query(`
        create table ${name} (
          _partition int, _offset bigint, _time timestamptz, _key text, _headers jsonb, id bigint, customer text,
          status text, quantity bigint, large bigint, price numeric, ratio float8, is_gift boolean,
          ordered_at timestamptz, due date, note text, tags text[], address address, legacy int, coupon text);
        create index on ${name} (_key);
        create view latest_${name} as
          select * from (select distinct on (_key) * from ${name} order by _key, _offset desc) where id is not null`);
  }

  async insert(table: string, rows: readonly object[]): Promise<void> {
    const sql = `insert into ${table} select * from json_populate_recordset(null::${table}, $1)`;
    await this.#client.query(sql, [JSON.stringify(rows)]);
    await this.#client.query(`analyze ${table}`);
  }

  async assertSameRows(sql: string, rows: readonly Row[]): Promise<void> {
    const reference = await this.#client.query<(string | null)[]>({
      text: sql.replaceAll(/latest\((\w+)\)/g, 'latest_$1'),
      rowMode: 'array',
      types: { getTypeParser: (type: number) => (text: string) => toOurNotation(text, type) },
    });
    const toLines = (all: readonly Row[]): string[] =>
      all
        .map((row) =>
          JSON.stringify(row.map((text, at) => text && normalize(text, reference.fields[at]!.dataTypeID))),
        )
        .sort();
    const [actual, expected] = [toLines(rows), toLines(reference.rows)];
    if (actual.join() === expected.join()) return;
    const subtract = (a: string[], b: string[]): string =>
      [...new Set(a).difference(new Set(b))].slice(0, MAX_REPORTED_ROWS).join('\n');
    assert.fail(
      `${sql}\nOf ${actual.length} rows, PostgreSQL lacks:\n${subtract(actual, expected)}\n` +
        `Of its ${expected.length} rows, we lack:\n${subtract(expected, actual)}`,
    );
  }
}

function toOurNotation(text: string, type: number): string {
  if (type === BOOL) return String(text === 't');
  if (type === JSONB) return JSON.parse(text) as string;
  const parse = pg.types.getTypeParser(type);
  return type === TEXT_ARRAY ? JSON.stringify(parse(text)) : text;
}

function normalize(text: string, type: number): string {
  if (type === NUMERIC) return text.replace(/\.0*$|(?<=\.\d+)0+$/, '');
  if (type === FLOAT8) return String(Number(text));
  if (type === TIMESTAMPTZ) {
    const [, seconds, fraction = '', zone] = /^(.{19})(?:\.(\d+))?(Z|[+-].+)$/.exec(text)!;
    return `${new Date(`${seconds}${zone}`).toISOString().slice(0, 19)}.${fraction.padEnd(9, '0')}`;
  }
  return type === TEXT_ARRAY ? JSON.stringify(JSON.parse(text)) : text;
}
