// The contract of every reader of change events: its copy equals the source table, for every column type.
//
// Each reader has its own representation of a value. After the updates, the table therefore gets a twin of
// each row. The twin's insert event has all the values that the table has, so a reader must show both alike.
//
//     row   at the snapshot   update
//     1     large values      only the title, twice, so PostgreSQL omits the large values
//     2     small values      to the large values
//     3     large values      to the small values
//     4     large values      only the key, to 5
//     6     small values      the title, to the text of the placeholder
import assert from 'node:assert/strict';
import { DEFAULT_PLACEHOLDER, UNAVAILABLE_HEADER } from '@moldau/change-events';
import type { RawConfig } from '@moldau/connect';
import { waitUntil } from '@moldau/runtime/test-support';
import { COLUMN_TYPES, PREREQUISITES, quote } from '../column-types.ts';
import { type Fixture, type Json, WITH_SCHEMAS } from '../fixture.ts';

export interface Variant {
  readonly className: string;
  readonly format: 'JSON' | 'JSON with schemas' | 'Avro';
  /** Debezium itself does not write the header that lists the omitted columns. */
  readonly hasHeader: boolean;
  readonly config?: RawConfig;
}

/** A source that has sent all changes of the table `t`. */
export interface Capture {
  readonly topic: string;
  readonly config: RawConfig;
  readonly converters: RawConfig;
}

const OURS = 'postgres-source';
const DEBEZIUM = 'io.debezium.connector.postgresql.PostgresConnector';

export const VARIANTS: Readonly<Record<string, Variant>> = {
  'our class name and JSON': { className: OURS, format: 'JSON', hasHeader: true },
  'our class name, Avro and another placeholder': {
    className: OURS,
    format: 'Avro',
    hasHeader: true,
    config: { 'whole.table.topics': false, 'unavailable.value.placeholder': 'unchanged' },
  },
  "Debezium's class name and JSON": { className: DEBEZIUM, format: 'JSON', hasHeader: true },
  "Debezium's class name, its headers and JSON with schemas": {
    className: DEBEZIUM,
    format: 'JSON with schemas',
    hasHeader: false,
  },
  "Debezium's class name, its headers and Avro": { className: DEBEZIUM, format: 'Avro', hasHeader: false },
};

const WORDS = 'a text that is longer than 24';
const RANGES = '{[1,2),[3,4),[5,6),[7,8)}';
const POINTS = '((1,2),(3,4),(5,1))';
/** PostgreSQL stores a value outside its row only if it has more than 24 bytes. */
const LARGE_VALUES: Readonly<Record<string, string>> = {
  numeric: `${'12345'.repeat(12)}.5`,
  text: WORDS,
  'varchar(30)': WORDS,
  citext: WORDS,
  bytea: WORDS,
  varbit: '10'.repeat(150),
  json: `{"a": "${WORDS}"}`,
  jsonb: `{"a": "${WORDS}"}`,
  xml: `<a>${WORDS}</a>`,
  path: POINTS,
  polygon: POINTS,
  tsvector: WORDS,
  numrange: `[1.5,${'9'.repeat(60)})`,
  pg_snapshot: '10:20:11,12,13,14',
  jsonpath: '$.b[*] ? (@ > 2)',
  hstore: `a=>"${WORDS}"`,
  ltree: WORDS.replaceAll(' ', '.'),
  pair: `(1,"${WORDS}")`,
  numbers: '{3,4,5,6,7,8}',
  'vector(8)': '[8,7,6,5,4,3,2,1]',
  'halfvec(12)': '[12,11,10,9,8,7,6,5,4,3,2,1]',
  'sparsevec(5)': '{1:1,2:2,4:3}/5',
  'char(30)': WORDS,
  'bit(200)': '10'.repeat(100),
  int4multirange: RANGES,
  int8multirange: RANGES,
  nummultirange: RANGES,
  datemultirange: '{[2020-01-01,2020-02-01),[2021-01-01,2021-02-01),[2022-01-01,2022-02-01)}',
};
const FURTHER_TYPES: Readonly<Record<string, string>> = {
  'vector(8)': '[1,2,3,4,5,6,7,8]',
  'halfvec(12)': '[1,2,3,4,5,6,7,8,9,10,11,12]',
  'char(30)': 'a',
  'bit(200)': '1'.repeat(200),
  ean13: '4006381333931',
  isbn: '0-393-04002-X',
  isbn13: '978-0-393-04002-9',
  ismn: 'M-345-24680-5',
  ismn13: '979-0-345-24680-5',
  issn: '1436-4522',
  issn13: '977-1436-452-00-8',
  upc: '036000291452',
};

const COLUMNS = [
  ...COLUMN_TYPES.map(({ type, values, exotic }) => [type, ...values, ...exotic]),
  ...Object.entries(FURTHER_TYPES),
].flatMap(([type = '', first = '', second = first], index) => {
  const name = `${type.replaceAll(/\W/g, '')}_${index}`;
  const small = `${quote(first)}::${type}`;
  const large = `${quote(LARGE_VALUES[type] ?? second)}::${type}`;
  const items = Array(8).fill(large).join();
  const array = { name: `${name}_array`, type: `${type}[]`, small: "'{}'", large: `array[${items}]` };
  // An array of this domain would have two dimensions.
  return [{ name, type, small, large }, ...(type === 'numbers' ? [] : [array])];
});
const TWIN_OFFSET = 100;
const WAIT = { timeoutMs: 300_000, intervalMs: 1000 };

export const COLUMN_NAMES = COLUMNS.map(({ name }) => name);
export const SCHEMA = `${PREREQUISITES} create extension isn;
  create table t (id int primary key, title text, ${COLUMNS.map(({ name, type }) => `${name} ${type}`).join()})`;

/** Creates the table. Every large value of row 1 is outside the row, unless its type cannot be that large. */
export async function createTable(f: Fixture): Promise<void> {
  await f.sql(`${SCHEMA}; alter table t set (toast_tuple_target = 128)`);
  const [{ statement }] = (await f.sql(`select 'alter table t ' ||
      string_agg(format('alter %I set storage external', attname), ', ') as statement
    from pg_attribute where attrelid = 't'::regclass and attstorage <> 'p' and attname <> 'title'`)) as Json;
  const rows = ['large', 'small', 'large', 'large', undefined, 'small'] as const;
  const values = rows.flatMap((size, index) => (size ? `(${index + 1}, 'draft', ${listValues(size)})` : []));
  await f.sql(`${statement}; insert into t values ${values.join()}`);
}

/** Starts the source, and changes the rows after its snapshot. */
export async function captureChanges(f: Fixture, variant: Variant): Promise<Capture> {
  const plain = { 'key.converter': undefined, 'value.converter': undefined };
  const converters = { JSON: plain, 'JSON with schemas': WITH_SCHEMAS, Avro: f.avro }[variant.format];
  const config = {
    'connector.class': variant.className,
    'slot.name': f.slot,
    ...converters,
    ...variant.config,
  };
  const dropHeader = {
    transforms: 'drop',
    'transforms.drop.type': 'DropHeaders',
    'transforms.drop.headers': UNAVAILABLE_HEADER,
  };
  await createTable(f);
  await f.start({ ...config, ...(!variant.hasHeader && dropHeader) });
  const names = COLUMN_NAMES.join();
  await f.sql(`update t set title = 'reviewed' where id = 1; update t set title = 'final' where id = 1;
    update t set (${names}) = (${listValues('large')}) where id = 2;
    update t set (${names}) = (${listValues('small')}) where id = 3;
    update t set id = 5 where id = 4;
    update t set title = '${DEFAULT_PLACEHOLDER}' where id = 6 and ${variant.hasHeader};
    insert into t select id + ${TWIN_OFFSET}, title, ${names} from t order by id`);
  return { topic: `${f.name}.public.t`, config: f.config(config), converters };
}

/** Waits until a reader has every row, and compares each row with its twin and with the table. */
export async function assertEqualsTable(f: Fixture, read: () => Promise<readonly Json[]>): Promise<void> {
  const expected = await f.sql('select id, title from t order by id');
  let rows: Json[] = [];
  await waitUntil(async () => {
    // A clone has no Buffers, which would differ from equal Uint8Arrays.
    rows = structuredClone(await read()).toSorted((a, b) => Number(a.id) - Number(b.id));
    // A snapshot that was retried delivers its rows after later changes.
    return expected.every(({ id }) => rows.some((row) => Number(row.id) === id));
  }, WAIT);
  assert.deepEqual(
    rows.map(({ id, title }) => ({ id: Number(id), title })),
    expected,
  );
  const twins = rows.splice(rows.length / 2);
  for (const [index, row] of rows.entries())
    for (const name of COLUMN_NAMES) {
      assert.notEqual(twins[index][name] ?? null, null, `${name} of the twin of row ${row.id} is null`);
      assert.deepEqual({ id: row.id, [name]: row[name] }, { id: row.id, [name]: twins[index][name] });
    }
}

function listValues(size: 'small' | 'large'): string {
  return COLUMNS.map((column) => column[size]).join();
}
