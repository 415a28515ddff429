import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type Direction, InvalidSchemaError } from '../language.ts';
import { avroLanguage } from './avro-language.ts';

const textOf = (schema: unknown): string => (typeof schema === 'string' ? schema : JSON.stringify(schema));
const parse = (schema: unknown, references: unknown[] = [], isNew = true) =>
  avroLanguage.parse(
    { text: textOf(schema), references: references.map((item) => ({ name: 'other', text: textOf(item) })) },
    { isNew },
  );
const record = (name: string, fields: Record<string, unknown>, rest = {}) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([key, type]) => ({ name: key, type })),
  ...rest,
});
const withField = (field: object) => ({ type: 'record', name: 'A', fields: [{ name: 'f', ...field }] });
const enumOf = (symbols: string[], rest = {}) => ({ type: 'enum', name: 'E', symbols, ...rest });
const compare = (previous: unknown, next: unknown, direction: Direction) =>
  avroLanguage.compare(parse(previous), parse(next), direction, 'STRICT');
const rejects = (action: () => unknown, message: RegExp): void =>
  assert.throws(action, (error) => error instanceof InvalidSchemaError && message.test(error.message));

describe('Avro text', () => {
  it('suggests schemaType for the text of another language', () => {
    rejects(() => parse('// Orders\nsyntax = "proto3";'), /"schemaType" to PROTOBUF/);
    rejects(() => parse({ type: 'object' }), /"schemaType" to JSON/);
    rejects(() => parse(withField({ type: 'object' })), /its schema\.$/);
  });

  it("orders attributes as Java's Schema.toString() does", () => {
    const source = `{ /* comment */ "aliases": ["shop.Old"], "z": {"b": 1, "1": 2}, "fields": [
      {"x": "//", "default": 9223372036854775807, "doc": "\\u001f", "name": "at", "order": "IGNORE",
       "type": {"logicalType": "timestamp-millis", "type": "long"}}, // comment
      {"name": "s", "type": {"type": "string"}}], "name": "shop.Order", "type": "record" }`;
    assert.equal(
      parse(source).canonical(),
      '{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"at","type":{"type":"long",' +
        '"logicalType":"timestamp-millis"},"doc":"\\u001F","default":9223372036854775807,"order":"ignore",' +
        '"x":"//"},{"name":"s","type":"string"}],"z":{"b":1,"1":2},"aliases":["Old"]}',
    );
  });

  it('formats numbers as Java does, unless that would round them', () => {
    assert.equal(
      parse('{"type":"int","x":[1.50,1e3,1e7,0.0001,-0.0,0.10000000000000000001,1e999,1e-999]}').canonical(),
      '{"type":"int","x":[1.5,1000.0,1.0E7,1.0E-4,-0.0,0.10000000000000000001,1e999,1e-999]}',
    );
  });

  it('ignores the order of custom attributes only when normalizing', () => {
    const [a, b] = [parse('{"type":"int","a":1,"b":2}'), parse('{"type":"int","b":2,"a":1}')];
    assert.notEqual(a.canonical(), b.canonical());
    assert.equal(a.normalized(), b.normalized());
  });

  it('includes referenced types only in the resolved format', () => {
    const address = record('geo.Address', { city: 'string' });
    const parsed = parse(record('shop.Order', { to: 'geo.Address' }), [address]);
    assert.match(parsed.canonical(), /"type":"geo.Address"/);
    assert.equal(parsed.format('resolved'), parse(record('shop.Order', { to: address })).canonical());
    assert.deepEqual(parsed.recordNames(), ['shop.Order']);
  });

  it('moves a definition to its first use', () => {
    const e = enumOf(['X']);
    assert.equal(parse(record('A', { a: 'E', b: e })).canonical(), textOf(record('A', { a: e, b: 'E' })));
  });

  it('keeps __proto__ as a name and as an attribute', () => {
    const text =
      '{"type":"record","name":"__proto__","fields":[{"name":"__proto__","type":"int"}],"__proto__":{"a":1.0}}';
    assert.equal(parse(text).canonical(), text);
  });
});

describe('Avro validation', () => {
  const invalid: [string, unknown, RegExp][] = [
    ['malformed JSON', '{"type":', /Invalid JSON/],
    ['an unterminated comment', '"int" /* ', /Invalid JSON/],
    ['an undefined type', record('a.A', { f: 'B' }), /field a.A.f uses the undefined type "a.B"/],
    ['a URL as a type', record('A', { f: 'http://127.0.0.1/a.avsc' }), /undefined type/],
    ['a duplicate symbol', enumOf(['X', 'X']), /symbol "X" twice/],
    ['an unknown enum default', enumOf(['X'], { default: 'Y' }), /not one of its symbols/],
    ['a duplicate branch', ['int', { type: 'int', logicalType: 'date' }], /two branches of type int/],
    ['a nested union', [['int']], /inside a union/],
    ['a conflicting definition', record('A', { a: enumOf(['X']), b: enumOf(['Y']) }), /two different/],
    ['a negative size', { type: 'fixed', name: 'F', size: -1 }, /"size" of F/],
    ['deep nesting', '['.repeat(100_000), /nested more than/],
    ['a default that contains itself', withField({ type: 'A', default: {} }), /too complex/],
    ['a huge enum', enumOf(Array.from({ length: 10_001 }, (_, i) => `S${i}`)), /limit is 10000/],
  ];
  for (const [name, schema, message] of invalid)
    it(`rejects ${name}`, () => rejects(() => parse(schema), message));

  it('checks names and defaults only in new schemas', () => {
    for (const [schema, message] of [
      [record('my-app.A', {}), /"my-app", must have only letters/],
      [withField({ type: 'string', default: null }), /default of A.f, null, is not a valid string/],
      [withField({ type: 'int', default: 2 ** 31 }), /not a valid int/],
    ] as const) {
      rejects(() => parse(schema), message);
      parse(schema, [], false);
    }
  });

  it('rejects defaults that expand exponentially', () => {
    const levels = Array.from({ length: 40 }, (_, i) => ({
      type: 'record',
      name: `R${i}`,
      fields: i === 0 ? [] : ['a', 'b'].map((name) => ({ name, type: `R${i - 1}`, default: {} })),
    }));
    rejects(() => parse(levels), /too complex/);
  });
});

describe('Avro compatibility', () => {
  const order = (fields: Record<string, unknown>) =>
    record('Order', { items: ['null', { type: 'array', items: record('Item', fields) }] });

  it('names the field, the change and the fix in both directions', () => {
    const common = { code: 'READER_FIELD_MISSING_DEFAULT_VALUE', path: 'Order.items[].price' };
    assert.deepEqual(compare(order({}), order({ price: 'int' }), 'BACKWARD'), [
      {
        ...common,
        change: 'The field "price" was added without a default.',
        fix: 'Give "price" a default. If you renamed a field, add its old name to "aliases".',
      },
    ]);
    assert.deepEqual(compare(order({ price: 'int' }), order({}), 'FORWARD'), [
      {
        ...common,
        change: 'The field "price" was removed, and the old schema has no default for it.',
        fix: 'Keep "price". To remove it later, first register a version that gives it a default.',
      },
    ]);
  });

  const fixed = (size: number) => ({ type: 'fixed', name: 'F', size });
  const changes: [string, unknown, unknown, backward: RegExp, forward: RegExp][] = [
    ['a promotion', '"int"', '"long"', /^$/, /^TYPE_MISMATCH .* from int to long/],
    ['a type that becomes nullable', '"int"', ['null', 'int'], /^$/, /null cannot be read as int/],
    ['a removed branch', ['int', 'string'], ['int'], /^MISSING_UNION_BRANCH .* old type string/, /^$/],
    ['an added symbol', enumOf(['X']), enumOf(['X', 'Y']), /^$/, /^MISSING_ENUM_SYMBOLS .* now has Y/],
    ['a removed symbol with a default', enumOf(['X', 'Y']), enumOf(['X'], { default: 'X' }), /^$/, /^$/],
    ['a changed size', fixed(1), fixed(2), /from 1 to 2/, /from 1 to 2/],
    ['a changed namespace', record('a.A', {}), record('b.A', {}), /^$/, /^$/],
    ['a type alias', record('A', {}), record('B', {}, { aliases: ['A'] }), /^$/, /A was renamed to B/],
    ['a field alias', record('A', { g: 'int' }), withField({ type: 'int', aliases: ['g'] }), /^$/, /"g" was/],
    [
      'an ambiguous alias',
      record('A', { f: 'int', g: ['null'] }),
      withField({ type: 'int', aliases: ['g'] }),
      /^AMBIGUOUS_FIELD_ALIAS/,
      /"g" was removed/,
    ],
    [
      'a change in a recursive type',
      record('A', { next: ['null', 'A'], n: 'int' }),
      record('A', { next: ['null', 'A'], n: 'long' }),
      /^$/,
      /^TYPE_MISMATCH A.n /,
    ],
  ];
  for (const [name, previous, next, backward, forward] of changes)
    it(`judges ${name}`, () => {
      const summary = (direction: Direction): string =>
        compare(previous, next, direction)
          .map(({ code, path, change }) => `${code} ${path} ${change}`)
          .join('\n');
      assert.match(summary('BACKWARD'), backward);
      assert.match(summary('FORWARD'), forward);
    });

  const chain = (length: number, leaf: string) =>
    Array.from({ length }, (_, i) =>
      record(`R${i}`, i === 0 ? { n: leaf } : { a: `R${i - 1}`, b: `R${i - 1}` }),
    );

  it('reports a type once, although exponentially many paths lead to it', () => {
    assert.equal(compare(chain(60, 'long'), chain(60, 'int'), 'BACKWARD').length, 1);
  });

  it('rejects a comparison that is nested too deeply', () => {
    const deep = parse('"R999"', [chain(1000, 'int')]);
    rejects(() => avroLanguage.compare(deep, deep, 'BACKWARD', 'STRICT'), /nested over 500/);
    rejects(() => deep.format('resolved'), /nested more than/);
  });
});
