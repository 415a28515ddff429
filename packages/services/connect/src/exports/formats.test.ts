// Reads files of each format with an independent library. test/features/connect also reads them with pyarrow
// and fastavro.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { DataError } from '@moldau/schemas/data/data-error';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { parseJson } from '@moldau/schemas/data/json';
import { type DataSchema, DATE, decimalSchema, TIME } from '@moldau/schemas/data/schema';
import avsc from 'avsc';
import { parquetMetadata, parquetReadObjects } from 'hyparquet';
import { sinkRecord } from '../../test-support/open-sink.ts';
import { avro } from './avro-format.ts';
import { parseColumns, type Table } from './columns.ts';
import type { FileFormat } from './file-format.ts';
import { byteLines, csv, jsonLines, textLines } from './line-format.ts';
import { parquet } from './parquet-format.ts';

const AT = Date.UTC(2026, 11, 20, 9);
const table = (columns: string): Table => parseColumns(columns.split(' ')) as Table;
const COLUMNS = table('page amount:long score:double new:boolean at:timestamp buyer.country @offset:long');

const toParquet = (item: Table): FileFormat => parquet(item, { codec: 'snappy' });
const toAvro = (item: Table): FileFormat =>
  avro(item, { codec: 'deflate', randomBytes: (count) => new Uint8Array(count).fill(7) });
const toCsv = (item: Table): FileFormat => csv(item, { extension: '.csv' });
const typed = (schema: DataSchema): Table => ({ schema, row: ({ value }) => value });

const click = (n: number): unknown => ({
  page: `/책/${n}, "new"`,
  amount: n * 1000,
  score: n / 8,
  new: n % 2 === 0,
  at: new Date(AT + n).toISOString(),
  buyer: { country: 'KR' },
});

function encodeFile(format: FileFormat, values: readonly unknown[]): Uint8Array<ArrayBuffer> {
  const encoder = format.begin();
  const parts = values.map((value, offset) => {
    encoder.add(sinkRecord(offset, null, value));
    return encoder.drain('ready');
  });
  parts.push(encoder.drain('end'));
  assert.equal(encoder.encoded, values.length);
  return new Uint8Array(Buffer.concat(parts));
}

async function readAvro(bytes: Uint8Array): Promise<{ schema: { fields: object[] }; rows: object[] }> {
  const rows: object[] = [];
  let schema = '';
  const decoder = new avsc.streams.BlockDecoder()
    .on('metadata', (_type, _codec, header: { meta: Record<string, Buffer> }) => {
      schema = String(header.meta['avro.schema']);
    })
    .on('data', (row: object) => rows.push(structuredClone(row)));
  await once(decoder.end(Buffer.from(bytes)), 'end');
  return { schema: JSON.parse(schema) as { fields: object[] }, rows };
}

void test('Parquet: rows of several row groups keep their types', async () => {
  const clicks = Array.from({ length: 25_000 }, (_, n) => click(n));
  const rows = await parquetReadObjects({ file: encodeFile(toParquet(COLUMNS), [...clicks, {}]).buffer });
  assert.equal(rows.length, 25_001);
  assert.deepEqual(rows[12_345], {
    page: '/책/12345, "new"',
    amount: 12_345_000n,
    score: 12_345 / 8,
    new: false,
    at: new Date(AT + 12_345),
    buyer_country: 'KR',
    offset: 12_345n,
  });
  assert.equal(rows[25_000]!['page'] ?? null, null);
});

void test('Avro: records of several blocks keep their types', async () => {
  const clicks = Array.from({ length: 5000 }, (_, n) => click(n));
  const { rows } = await readAvro(encodeFile(toAvro(COLUMNS), [...clicks, {}]));
  assert.equal(rows.length, 5001);
  assert.deepEqual(rows[4321], {
    page: '/책/4321, "new"',
    amount: 4_321_000,
    score: 4321 / 8,
    new: false,
    at: AT + 4321,
    buyer_country: 'KR',
    offset: 4321,
  });
  assert.equal((rows[5000] as { page: unknown }).page, null);
});

void test('CSV has a header and quotes, and distinguishes null from the empty string', () => {
  assert.equal(
    Buffer.from(encodeFile(toCsv(COLUMNS), [click(1), { page: '' }])).toString(),
    'page,amount,score,new,at,buyer_country,offset\n"/책/1, ""new""",1000,0.125,false,2026-12-20T09:00:00.001Z,KR,0\n"",,,,,,1\n',
  );
});

void test('gzip members of JSON lines form one file with every digit', () => {
  const lines = Array.from(
    { length: 9000 },
    (_, n) => `{"n":${n}.0,"id":18446744073709551611,"__proto__":1}\n`,
  );
  const bytes = encodeFile(jsonLines({ extension: '', gzipLevel: -1 }), lines.map(parseJson));
  assert.equal(gunzipSync(bytes).toString(), lines.join(''));
});

const ORDER: DataSchema = {
  type: 'struct',
  name: 'my-shop.Order',
  fields: [
    { field: 'price', ...decimalSchema(2, 12) },
    { field: 'day', type: 'int32', name: DATE },
    { field: 'at', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
    { field: 'raw', type: 'bytes' },
    { field: 'tags', type: 'array', items: { type: 'string', optional: true } },
    { field: 'stock', type: 'map', keys: { type: 'int32' }, values: { type: 'double' } },
    { field: 'buyer', type: 'struct', optional: true, fields: [{ field: 'home-town', type: 'string' }] },
  ],
};
const order = {
  price: new ExactNumber('12.00'),
  day: new Date(86_400_000),
  at: 45_792_000_000_000,
  raw: Uint8Array.of(1, 2),
  tags: ['😀', null],
  stock: new Map([[1, -0]]),
  buyer: { 'home-town': '서울' },
};

void test('Parquet stores decimals, dates, bytes, lists, maps and structs as native types', async () => {
  const zero = { ...order, stock: new Map([[1, 0]]), buyer: null };
  const { buffer } = encodeFile(toParquet(typed(ORDER)), [...Array.from({ length: 50 }, () => zero), order]);
  const types = parquetMetadata(buffer).schema.map(
    (item) => `${item.name}:${item.converted_type ?? item.logical_type?.type ?? item.type ?? ''}`,
  );
  assert.equal(
    types.join(' '),
    'root: price:DECIMAL day:DATE at:TIMESTAMP raw:BYTE_ARRAY tags:LIST list: element:UTF8 stock:MAP key_value: key:INT32 value:DOUBLE buyer: home-town:UTF8',
  );
  const rows = await parquetReadObjects({ file: buffer, utf8: false });
  assert.deepEqual(rows[50], { ...order, price: 12, at: new Date('1971-06-15'), stock: { 1: -0 } });
});

void test('Avro stores decimals, dates, bytes, lists, maps and structs as native types', async () => {
  const { schema, rows } = await readAvro(encodeFile(toAvro(typed(ORDER)), [order]));
  assert.deepEqual(schema.fields.slice(0, 3), [
    { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 12, scale: 2 } },
    { name: 'day', type: { type: 'int', logicalType: 'date' } },
    { name: 'at', type: { type: 'long', logicalType: 'local-timestamp-micros' } },
  ]);
  const stock = [{ key: 1, value: -0 }];
  assert.deepEqual(rows, [
    { ...order, price: Uint8Array.of(4, 176), day: 1, stock, buyer: { home_town: '서울' } },
  ]);
});

for (const [column, json] of [
  ['long', '18446744073709551611'],
  ['long', '1.5'],
  ['long', '"much"'],
  ['int', '2147483648'],
  ['double', '9007199254740993'],
  ['float', '0.123456789012'],
  ['decimal:4:2', '1.001'],
  ['timestamp', '"2026-01-01T00:00:00.0001Z"'],
  ['timestamp', '"May 5"'],
  ['timestamp', '1e30'],
  ['date', '"2026-02-30"'],
  ['string', String.raw`"\ud800"`],
] as const)
  void test(`a ${column} column rejects ${json}, and the file keeps the other records`, async () => {
    const columns = table(`n:int v:${column}`);
    const [parquetFile, avroFile, csvFile] = [toParquet, toAvro, toCsv].map((format) => {
      const encoder = format(columns).begin();
      encoder.add(sinkRecord(0, null, { n: 0 }));
      assert.throws(() => encoder.add(sinkRecord(1, null, parseJson(`{"n":1,"v":${json}}`))), DataError);
      encoder.add(sinkRecord(2, null, { n: 2 }));
      return new Uint8Array(encoder.drain('end'));
    });
    const expected = [0, 2].map((n) => ({ n, v: null }));
    assert.deepEqual(await parquetReadObjects({ file: parquetFile!.buffer }), expected);
    assert.deepEqual((await readAvro(avroFile!)).rows, expected);
    assert.equal(Buffer.from(csvFile!).toString(), 'n,v\n0,\n2,\n');
  });

void test('Parquet and Avro reject values outside the range of their logical types', () => {
  const wide = Array.from({ length: 1000 }, (_, n) => ({ field: `f${n}`, type: 'int8' as const }));
  const cases: (readonly [DataSchema, unknown])[] = [
    [decimalSchema(2, 4), new ExactNumber('100.00')],
    [{ type: 'int32', name: TIME }, new Date(86_400_000)],
    [{ type: 'string', name: 'avro.uuid' }, 'not a UUID'],
    [{ type: 'array', items: { type: 'struct', optional: true, fields: wide } }, Array(10_000).fill(null)],
  ];
  for (const format of [toParquet, toAvro])
    for (const [schema, value] of cases)
      assert.throws(() => encodeFile(format(typed(schema)), [value]), DataError);
});

void test('a timestamp column uses the unit of a typed field', () => {
  const encoder = toCsv(table('at:timestamp price:double')).begin();
  encoder.add({ ...sinkRecord(0, null, order), valueSchema: ORDER });
  assert.equal(Buffer.from(encoder.drain('end')).toString(), 'at,price\n1971-06-15T00:00:00.000Z,12.0\n');
});

void test('reports invalid columns', () => {
  assert.match(parseColumns(['amount:number']) as string, /"amount:number" is not a column/);
  assert.match(parseColumns(['a.b', 'a_b']) as string, /two columns have the name "a_b"/);
});

for (const [name, format, value] of [
  ['CSV rejects a row that would be an empty line, which readers skip', toCsv(table('page')), {}],
  ['text rejects a string that UTF-8 cannot represent', textLines({ extension: '' }), '\ud800'],
] as const)
  void test(name, () => assert.throws(() => encodeFile(format, [value]), DataError));

void test('writes each value of bytes once, followed by the separator', () => {
  const bytes = encodeFile(byteLines({ extension: '' }, '|'), [Buffer.from('a'), Buffer.from('b')]);
  assert.equal(Buffer.from(bytes).toString(), 'a|b|');
});

void test('a column prefers a field with its exact name to a nested field', () => {
  assert.deepEqual(table('a.b').row(sinkRecord(0, null, { 'a.b': 'exact', a: { b: 'nested' } })), {
    a_b: 'exact',
  });
});
