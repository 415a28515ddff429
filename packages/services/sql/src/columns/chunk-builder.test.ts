import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ExactNumber, toUnscaled } from '@moldau/schemas/data/exact-number';
import { parseJson } from '@moldau/schemas/data/json';
import { type Data, type DataSchema, decimalSchema } from '@moldau/schemas/data/schema';
import fc from 'fast-check';
import { chooseColumns } from './choose-columns.ts';
import { ChunkBuilder } from './chunk-builder.ts';
import { FieldNames } from './field-names.ts';
import { JsonCensus } from './json-census.ts';
import { NoticeLog } from './notice-log.ts';
import { TypeInference } from './type-inference.ts';

const json = (items: string): Data[] =>
  (parseJson(`[${items}]`) as unknown[]).map((value) => ({ schema: undefined, value }));

/** Scans all visible columns of `values`, with the types of `sample`. */
function build(sample: readonly Data[], values = sample) {
  const names = new FieldNames();
  const declared = new TypeInference();
  const census = new JsonCensus(names);
  for (const data of sample)
    if (data.schema === undefined) census.add(data.value);
    else declared.add(data);
  const notices = new NoticeLog('t');
  const builder = new ChunkBuilder({
    values: chooseColumns({ names, declared, censuses: [census], reservedNames: ['_value'] }),
    onMisfit() {},
    undecodableRemedy: undefined,
    notices,
    metadata: [],
    getValue: ({ offset }) => values[offset]!,
  });
  const columns = builder.columns.slice(0, -1);
  const rows = values.map((_, offset) => ({ partition: 0, offset }));
  const [chunk] = builder.toChunks(rows, { columns: [...columns.keys()], bounds: {} });
  return { columns, kind: columns[0]?.type.kind, cells: chunk!.columns[0], notices: notices.list() };
}

for (const [items, kind, cells] of [
  ['1, 9007199254740993, -9223372036854775808', 'bigint', [1, 2n ** 53n + 1n, -(2n ** 63n)]],
  ['18446744073709551615', 'hugeint', [2n ** 64n - 1n]],
  ['19.99, 20, 12345678901234567.80', 'decimal', [19_990_000, 20_000_000, 12_345_678_901_234_567_800_000n]],
  ['0.8444218515250481, 0.10000000000000001, 3', 'double', [0.844_421_851_525_048_1, 0.1, 3]],
  ['1e300, 9007199254740993', 'json', ['1e300', '9007199254740993']],
  ['[1, "1"]', 'list', [['1', '"1"']]],
  [
    '"1970-01-01 09:00:01+09", "1970-01-01T05:30:02.000+0530", "1970-01-01 00:00:03 UTC"',
    'timestamptz',
    [1e6, 2e6, 3e6],
  ],
  [
    '"1970-01-01T09:00+09:00[Asia/Seoul]", "1969-12-31 23:15:30-00:44:30", "infinity"',
    'timestamptz',
    [0, 0, 2n ** 63n - 1n],
  ],
  ['"1970-01-01 00:00:01,5", "0001-01-01 00:00:00"', 'timestamp', [1.5e6, -62_135_596_800_000_000n]],
  ['"1970-01-01 00:00:00 CST"', 'text', ['1970-01-01 00:00:00 CST']],
  ['0.5, 1, 0.30000000000000004', 'decimal', [5n * 10n ** 16n, 10n ** 17n, 30_000_000_000_000_004n]],
  ['"1970-01-03"', 'date', [2]],
  ['"1970-01-01T09:00:00.000001+09:00"', 'timestamptz', [1]],
  ['"1969-12-31T23:59:59.999999999Z"', 'timestamptz_ns', [-1]],
  ['"1970-01-01T00:00:01"', 'timestamp', [1_000_000]],
  ['"2026-02-28", "2026-02-30"', 'text', ['2026-02-28', '2026-02-30']],
  [
    '[{"a":1},{"b":true}]',
    'list',
    [
      [
        [1, null],
        [null, true],
      ],
    ],
  ],
] as const)
  test(`infers ${kind} for ${items}`, () => {
    const table = build(json(items));
    assert.deepEqual([table.kind, table.cells, table.notices], [kind, cells, []]);
  });

const debezium = (type: DataSchema['type'], name: string): DataSchema => ({
  type,
  name: `io.debezium.${name}`,
});

for (const [schema, value, kind, cell] of [
  [decimalSchema(2, 10), new ExactNumber('19.90'), 'decimal', 1990],
  [decimalSchema(0, 50), new ExactNumber('1'.repeat(50)), 'json', '1'.repeat(50)],
  [
    debezium('struct', 'data.VariableScaleDecimal'),
    { scale: 1, value: Uint8Array.of(15) },
    'decimal',
    1_500_000,
  ],
  [debezium('string', 'data.Json'), '{"a": 1.0}', 'json', '{"a":1.0}'],
  [debezium('int32', 'time.Date'), 2_146_033_979, 'date', 2 ** 31 - 1],
  [debezium('int64', 'time.NanoTimestamp'), 1000, 'timestamp_ns', 1000],
  [debezium('int32', 'time.Time'), 25 * 3_600_000, 'text', '25:00:00.000'],
  [{ type: 'double' }, Number.NaN, 'double', Number.NaN],
  [
    { type: 'map', keys: { type: 'int32' }, values: { type: 'string' } },
    new Map([[1, 'a']]),
    'map',
    [[1, 'a']],
  ],
] satisfies [DataSchema, unknown, string, unknown][])
  test(`maps ${schema.name ?? schema.type} to ${kind}`, () => {
    const table = build([{ schema, value }]);
    assert.deepEqual([table.kind, table.cells, table.notices], [kind, [cell], []]);
  });

for (const [sampled, unsampled] of [
  ['1', '1.5, "1", 9223372036854775808, {}'],
  ['19.99', '0.30000000000000004, 1e-7, 1e32'],
  ['0.8444218515250481', '9007199254740993'],
  ['"2026-01-01T00:00:00Z"', '"2026-01-01T00:00:00.000000001Z", "2026-01-01T00:00:00", "soon"'],
  ['"a"', String.raw`1, "\ud800"`],
  ['{"a":1}', '[1], {"b":1}'],
] as const)
  test(`reports ${unsampled} after a sample of ${sampled}`, () => {
    for (const data of json(unsampled)) {
      const { cells, notices } = build(json(sampled), [data]);
      assert.deepEqual(cells, [null]);
      assert.equal(notices[0]?.kind, 'misfit');
    }
  });

test('keeps the known fields of a struct that has an unsampled one', () => {
  const { cells, notices } = build(json('{"user":{"id":1}}'), json('{"user":{"id":2,"vip":true}}'));
  assert.deepEqual(cells, [[2]]);
  assert.match(notices[0]!.message, /column "user".*field "vip"/);
});

test('renames fields that collide, and keeps the names of the others', () => {
  const { columns } = build(json('{"id":1,"ID":2,"id_1":3,"_VALUE":4,"":5,"value":6}, 7'));
  assert.equal(columns.map(({ name }) => name).join(), 'id,ID_2,id_1,_VALUE_1,_1,value,value_1');
});

test('uses JSON for an object whose names are data', () => {
  const items = Array.from({ length: 200 }, (_, index) => `{"counts":{"user${index}":1}}`);
  assert.equal(build(json(items.join())).kind, 'json');
});

test('holds unsampled prices with up to six fraction digits exactly', () => {
  fc.assert(
    fc.property(fc.maxSafeInteger(), fc.nat(15), fc.nat(6), (digits, dropped, scale) => {
      const value = Number(`${Math.trunc(digits / 10 ** dropped)}e-${scale}`);
      const { cells } = build(json('19.99'), json(String(value)));
      assert.equal(BigInt(cells![0] as number), toUnscaled(value, 6));
    }),
  );
});

test('gives no notice for any JSON that all records have', () => {
  // A list can mix numbers that no single type holds.
  const values = fc
    .json({ maxDepth: 3 })
    .map((text) =>
      JSON.stringify(JSON.parse(text), (_, value: unknown) => (typeof value === 'number' ? 1.5 : value)),
    );
  fc.assert(
    fc.property(fc.oneof(values, fc.json({ maxDepth: 0 })), (item) => {
      assert.deepEqual(build(json(`${item},${item}`)).notices, []);
    }),
  );
});

test('infers the same columns from any order of the records', () => {
  const objects = fc.dictionary(fc.constantFrom('a', 'A', 'a_1', 'b', ''), fc.jsonValue({ maxDepth: 2 }));
  fc.assert(
    fc.property(fc.array(objects, { minLength: 2 }), (items) => {
      const values = json(JSON.stringify(items).slice(1, -1));
      assert.deepEqual(build(values.toReversed()).columns, build(values).columns);
    }),
  );
});
