// Every built-in type of PostgreSQL that a column can sensibly have, some user-defined types and extensions,
// and values at their limits.

export interface ColumnType {
  readonly type: string;
  /** In PostgreSQL's input syntax. */
  readonly values: readonly string[];
  /** The values that Debezium alters, or whose type it omits or cannot stream. */
  readonly exotic: readonly string[];
}

export const PREREQUISITES = `
  create extension citext; create extension hstore; create extension ltree; create extension vector;
  create type mood as enum ('ok', 'très bien', 'a"b');
  create type pair as (a int, b text);
  create domain positive as int check (value > 0);
  create domain price as numeric(6, 2);
  create domain feeling as mood;
  create domain numbers as int[];`;

const TEXTS = ['', 'a', 'NULL', 'quote " and \\ and {1,2}', "it's\n\t", '한국어 😀'];
const FLOATS = ['0', '1.1', '-2.5e-10', '16777216', 'NaN', 'Infinity', '-Infinity', '-0'];

const type = (name: string, values: readonly string[], exotic: readonly string[] = []): ColumnType => ({
  type: name,
  values,
  exotic,
});
const omitted = (name: string, ...values: string[]): ColumnType => type(name, [], values);

export const COLUMN_TYPES: readonly ColumnType[] = [
  type('bool', ['true', 'false']),
  type('int2', ['-32768', '0', '32767']),
  type('int4', ['-2147483648', '7', '2147483647']),
  type('int8', ['-9223372036854775808', '9007199254740993', '1', '9223372036854775807']),
  type('oid', ['0', '4294967295']),
  type('float4', [...FLOATS, '3.4028235e38']),
  type('float8', [...FLOATS, '5e-324', '1.7976931348623157e308', '0.1']),
  type(
    'numeric',
    ['0', '100', '-1.5', '0.000000000000000000001', '123456789012345678901234567890.5'],
    ['1.50', '0.00'],
  ),
  type('numeric(10,2)', ['0', '-12.3', '99999999.99', '1.28']),
  type('numeric(5)', ['12', '-128']),
  omitted('numeric(5,-2)', '1200'),
  type('money', ['0', '1234.56', '-0.01'], ['92233720368547758.07']),
  type('text', TEXTS),
  type('varchar(30)', TEXTS),
  type('char(4)', ['abcd', 'ab']),
  type('"char"', ['x']),
  omitted('name', 'a name'),
  type('citext', ['Ab']),
  type('bytea', ['', '\\x00ff', '\\xfbefbe']),
  type('bit(1)', ['0', '1']),
  type('bit(10)', ['1000000011', '0000000001', '0000000000', '0010000000']),
  type('varbit', ['101', '1000000000000001'], ['']),
  type(
    'date',
    ['2026-01-02', '1969-12-31', '9999-12-31', 'infinity', '-infinity'],
    ['1500-01-01', '0044-03-15 BC', '5874897-12-31', '1582-10-10'],
  ),
  type('time', ['00:00:00', '03:04:05.678901', '23:59:59.999999', '24:00:00']),
  type('time(3)', ['03:04:05.678']),
  type('timetz', ['03:04:05.5+00', '12:00:00+00'], ['03:04:05.5+02:30', '23:00:00-08']),
  type(
    'timestamp',
    [
      '2026-01-02 03:04:05.678901',
      '1969-12-31 23:59:59.999999',
      '9999-12-31 00:00:00',
      'infinity',
      '-infinity',
    ],
    ['1500-01-01 00:00:00.000001', '4713-01-01 00:00:00 BC', '200000-01-01 00:00:00'],
  ),
  type('timestamp(3)', ['2026-01-02 03:04:05.678', '1960-01-02 03:04:05.001', 'infinity']),
  type(
    'timestamptz',
    ['2026-01-02 03:04:05+02', '1900-01-01 00:00:00.12+00', 'infinity', '-infinity'],
    ['0044-03-15 12:00:00+00 BC', '1500-01-01 00:00:00+00', '294276-12-31 23:59:59+00'],
  ),
  type('timestamptz(0)', ['2026-01-02 03:04:05+02']),
  type('interval', ['0', '04:05:06.78', '-00:00:01.5', '00:00:00.000001']),
  type('uuid', ['a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11']),
  type('json', ['{"a":  1.0}', 'null', '"text"']),
  type('jsonb', ['{"a": [9007199254740993, null]}', '[]']),
  type('xml', ['<a b="c"/>']),
  type('inet', ['10.0.0.1', '::1/64']),
  type('cidr', ['10.0.0.0/8']),
  type('macaddr', ['08:00:2b:01:02:03']),
  type('macaddr8', ['08:00:2b:01:02:03:04:05']),
  type('point', ['(1.5,-2)', '(0,1e100)']),
  type('line', ['{1,2,3}']),
  type('lseg', ['[(1,2),(3,4)]']),
  type('box', ['(1,2),(3,4)']),
  type('path', ['[(1,2),(3,4)]', '((1,2),(3,4),(5,1))']),
  type('polygon', ['((1,2),(3,4),(5,1))'], ['((0,0),(1,1),(0,0))']),
  type('circle', ['<(1,2),3>']),
  type('tsvector', ['a b:1']),
  omitted('tsquery', 'a & !b'),
  type('int4range', ['[1,5)', 'empty', '(,)']),
  type('int8range', ['[1,5)']),
  type('numrange', ['[1.5,5)']),
  type('tsrange', ['[2020-01-01,2021-01-01)']),
  type('tstzrange', ['[2020-01-01 00:00+00,infinity)']),
  type('daterange', ['[2020-01-01,2021-01-01)']),
  ...['int4', 'int8', 'num'].map((name) => omitted(`${name}multirange`, '{[1,5),[7,9)}', '{}')),
  ...['ts', 'tstz', 'date'].map((name) => omitted(`${name}multirange`, '{[2020-01-01,2021-01-01)}')),
  omitted('pg_lsn', '16/B374D848'),
  omitted('pg_snapshot', '10:20:10,14'),
  omitted('jsonpath', '$.a[*] ? (@ > 1)'),
  omitted('regclass', 'pg_class'),
  omitted('regtype', 'integer'),
  omitted('xid', '5'),
  omitted('xid8', '5000000000'),
  omitted('cid', '5'),
  omitted('tid', '(1,2)'),
  type('hstore', ['a=>1', 'b=>NULL', ''], ['"a \\"b\\""=>"c, d=>\\\\", __proto__=>x']),
  type('ltree', ['a.b']),
  type('mood', ['ok', 'très bien', 'a"b']),
  omitted('pair', '(1,"a b")', '(,)'),
  type('positive', ['5']),
  type('price', ['1.5']),
  type('feeling', ['ok']),
  type('numbers', ['{1,2}']),
  type('vector(3)', ['[1,2.5,-3.1]'], ['[1e-30,3e38,0]']),
  type('halfvec(3)', ['[1,2.5,3.1]']),
  type('sparsevec(5)', ['{1:1.5,3:2}/5'], ['{}/5']),
];

export const quote = (text: string): string => `'${text.replaceAll("'", "''")}'`;
