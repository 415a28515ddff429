import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Type } from '@sinclair/typebox';
import { z } from 'zod';
import type { CompatibilityPolicy, Direction, Incompatibility } from '../language.ts';
import { jsonSchemaLanguage } from './json-schema-language.ts';

const toText = (schema: unknown): string => (typeof schema === 'string' ? schema : JSON.stringify(schema));

function parse(
  schema: unknown,
  references: Record<string, unknown> = {},
  isNew = true,
): ReturnType<typeof jsonSchemaLanguage.parse> {
  const sources = Object.entries(references).map(([name, item]) => ({ name, text: toText(item) }));
  return jsonSchemaLanguage.parse({ text: toText(schema), references: sources }, { isNew });
}

function compare(
  previous: unknown,
  next: unknown,
  direction: Direction = 'BACKWARD',
  policy: CompatibilityPolicy = 'LOSSLESS',
): Incompatibility[] {
  return jsonSchemaLanguage.compare(parse(previous), parse(next), direction, policy);
}

const summarize = (found: Incompatibility[]): string =>
  found.map(({ code, path }) => `${code} ${path}`).join(', ');

/** Returns the directions in which a change is compatible, as a compatibility level. */
function level(previous: unknown, next: unknown, policy: CompatibilityPolicy = 'LOSSLESS'): string {
  const directions = (['BACKWARD', 'FORWARD'] as const).filter(
    (item) => compare(previous, next, item, policy).length === 0,
  );
  return directions.length === 2 ? 'FULL' : (directions[0] ?? 'NONE');
}

const STRING = { type: 'string' };
const INTEGER = { type: 'integer' };
const open = (properties: object, required: string[] = []): object => ({
  type: 'object',
  properties,
  required,
});
const closed = (properties: object, required: string[] = []): object => ({
  ...open(properties, required),
  additionalProperties: false,
});
const variant = (kind: string, properties: object = {}): object =>
  closed({ kind: { const: kind }, ...properties }, ['kind']);
const definitions = (count: number, create: (next: object) => object, last: object = STRING): object => ({
  $ref: '#/$defs/0',
  $defs: Object.fromEntries(
    Array.from({ length: count + 1 }, (_, index) => [
      index,
      index < count ? create({ $ref: `#/$defs/${index + 1}` }) : last,
    ]),
  ),
});

void describe('parsing', () => {
  void test('the canonical text drops white space, and keeps the order and all digits', () => {
    const parsed = parse('{ "title": "Order", "maximum": 18446744073709551615, "default": 1.10 }');
    assert.equal(parsed.canonical(), '{"title":"Order","maximum":18446744073709551615,"default":1.10}');
    assert.deepEqual(parsed.recordNames(), ['Order']);
  });

  void test('the normalized text sorts keys, types and required names, but not the arrays in constants', () => {
    assert.equal(
      parse({ type: ['string', 'null'], required: ['b', 'a'], const: { required: ['b', 'a'] } }).normalized(),
      '{"const":{"required":["b","a"]},"required":["a","b"],"type":["null","string"]}',
    );
  });

  for (const [name, schema, message] of [
    ['text that is not JSON', '{', /cannot be parsed/],
    ['an array', [], /must be an object or a boolean/],
    ['an unknown type', open({ a: { type: 'text' } }), /at #\/properties\/a\/type\. Expected one of/],
    ['a negative length', { minLength: -1 }, /minLength\. Expected a non-negative integer/],
    ['a property that is not a schema', open({ a: 'string' }), /Expected a schema/],
    [
      'an old tuple in draft 2020-12',
      { $schema: 'https://json-schema.org/draft/2020-12/schema', items: [] },
      /prefixItems/,
    ],
    ['a remote reference', { $ref: 'https://example.com/a.json' }, /never downloaded/],
    ['a reference to a file', { $ref: 'file:///etc/passwd' }, /never downloaded/],
    ['a missing definition', { $ref: '#/$defs/constructor', $defs: {} }, /points to no schema/],
    ['two schemas with one id', open({ a: { $id: 'x', ...STRING }, b: { $id: 'x' } }), /same id/],
    ['a reference cycle', { anyOf: [STRING, { $ref: '#' }] }, /cycle/],
    ['a long chain of references', definitions(101, (next) => next), /nested more than 100 levels/],
    [
      'exponential expansion',
      definitions(40, (next) => ({ allOf: [next, next] })),
      /more than 50000 subschemas/,
    ],
    ['deep nesting', `${'{"not":'.repeat(300)}{}${'}'.repeat(300)}`, /nested more than 200 levels/],
    ['a huge enum', { enum: Array.from({ length: 10_001 }, (_, index) => index) }, /limit is 10000/],
    [
      'an invalid pattern',
      { pattern: '(' },
      /not a supported ECMAScript regular expression: Unterminated group/,
    ],
    ['a catastrophic pattern', { pattern: '^(?!b)(a+)+$' }, /"\(a\+\)\+" .* exponential time/],
    ['a catastrophic property pattern', { patternProperties: { '^(?=(a|a)*$)': {} } }, /exponential time/],
  ] as const)
    void test(`rejects ${name}`, () =>
      assert.throws(() => parse(schema), { name: 'InvalidSchemaError', message }));

  void test('a stored schema with defects can be parsed and replaced, but is not a usable reader', () => {
    const stored = parse(
      open({ a: { $ref: 'http://example.com/a' }, b: { pattern: '(a+)+', minLength: 'x' } }),
      {},
      false,
    );
    assert.deepEqual(jsonSchemaLanguage.compare(stored, parse(open({})), 'BACKWARD', 'LOSSLESS'), []);
    const forward = jsonSchemaLanguage.compare(stored, parse(closed({ a: STRING })), 'FORWARD', 'LOSSLESS');
    assert.equal(summarize(forward), 'UNUSABLE_SCHEMA $.a');
  });

  void test('resolves references by name, $id and anchor, and compares the referenced schemas', () => {
    const order = {
      $id: 'https://shop.example/order.json',
      ...open({ a: { $ref: 'money.json#amount' }, b: { $ref: 'urn:money#/$defs/b' } }),
    };
    const withAmount = (type: string): ReturnType<typeof parse> =>
      parse(order, {
        'money.json': { $id: 'urn:money', $defs: { a: { $anchor: 'amount', type }, b: { type } } },
      });
    const found = jsonSchemaLanguage.compare(
      withAmount('number'),
      withAmount('integer'),
      'BACKWARD',
      'LOSSLESS',
    );
    assert.equal(summarize(found), 'TYPE_NARROWED $.a, TYPE_NARROWED $.b');
  });
});

void describe('compatibility', () => {
  const DRAFT_4 = 'http://json-schema.org/draft-04/schema#';
  const list = (value: object): object => closed({ value, next: { $ref: '#' } });
  const ifKind = (value: object): string =>
    `{"if":${toText(open({ kind: { const: 'a' } }))},"then":${toText(open({ value }))}}`;
  // Each row has the most permissive level under STRICT, and under LENIENT if that differs.
  for (const [name, previous, next, strict, lenient = strict] of [
    ['changing annotations', { ...STRING, title: 'A' }, { ...STRING, description: 'B', default: '' }, 'FULL'],
    ['widening integer to number', INTEGER, { type: 'number' }, 'BACKWARD'],
    ['allowing null', STRING, { anyOf: [STRING, { type: 'null' }] }, 'BACKWARD'],
    [
      'rewriting a type list as oneOf',
      { type: ['string', 'null'] },
      { oneOf: [{ type: 'null' }, STRING] },
      'FULL',
    ],
    ['adding an enum value', { enum: ['a'] }, { enum: ['b', 'a'] }, 'BACKWARD'],
    [
      'raising a bound beyond 2^53',
      '{"maximum":9007199254740992}',
      '{"maximum":9007199254740993}',
      'BACKWARD',
    ],
    ['rewriting an integer bound', { ...INTEGER, exclusiveMinimum: 0 }, { ...INTEGER, minimum: 1 }, 'FULL'],
    [
      'upgrading a draft 4 bound',
      { $schema: DRAFT_4, minimum: 0, exclusiveMinimum: true },
      { exclusiveMinimum: 0 },
      'FULL',
    ],
    ['dividing multipleOf', { multipleOf: 0.3 }, { multipleOf: 0.1 }, 'BACKWARD'],
    ['adding a format', STRING, { ...STRING, format: 'uuid' }, 'FORWARD'],
    ['changing a pattern', { pattern: 'a' }, { pattern: 'b' }, 'NONE'],
    [
      'extending a closed tuple',
      { items: [STRING], additionalItems: false },
      { prefixItems: [STRING, INTEGER], items: false },
      'BACKWARD',
    ],
    ['adding an optional property to an open object', open({}), open({ a: STRING }), 'FORWARD', 'FULL'],
    ['adding an optional property to a closed object', closed({}), closed({ a: STRING }), 'BACKWARD', 'FULL'],
    ['adding a required property to an open object', open({}), open({ a: STRING }, ['a']), 'FORWARD'],
    ['adding a required property to a closed object', closed({}), closed({ a: STRING }, ['a']), 'NONE'],
    ['changing the type of an optional property', open({ a: STRING }), open({ a: INTEGER }), 'NONE'],
    ['closing an object', open({ a: STRING }), closed({ a: STRING }), 'FORWARD'],
    [
      'declaring a property of a map',
      { additionalProperties: STRING },
      { additionalProperties: STRING, properties: { a: STRING } },
      'FULL',
    ],
    [
      'declaring a property with another type than the map',
      { additionalProperties: STRING },
      { additionalProperties: STRING, properties: { a: INTEGER } },
      'NONE',
    ],
    [
      'adding a property pattern to a closed object',
      { ...closed({}), patternProperties: { '^s_': STRING } },
      { ...closed({}), patternProperties: { '^s_': STRING, '^i_': INTEGER } },
      'BACKWARD',
    ],
    [
      'adding a variant',
      { oneOf: [variant('a'), variant('b')] },
      { oneOf: [variant('c'), variant('b'), variant('a')] },
      'BACKWARD',
    ],
    [
      'adding an overlapping oneOf alternative',
      { oneOf: [INTEGER] },
      { oneOf: [INTEGER, { type: 'number' }] },
      'NONE',
      'BACKWARD',
    ],
    [
      'splitting an object with allOf',
      open({ a: STRING, b: STRING }),
      { allOf: [open({ a: STRING }), open({ b: STRING })] },
      'FULL',
    ],
    ['widening a recursive schema', list(INTEGER), list({ type: 'number' }), 'BACKWARD'],
    ['widening the branch of a condition', ifKind(INTEGER), ifKind({ type: 'number' }), 'BACKWARD'],
    ['excluding fewer values', { not: { type: 'number' } }, { not: INTEGER }, 'BACKWARD'],
    [
      'widening a leaf that 2^40 paths share',
      definitions(40, (item) => closed({ a: item, b: item }), INTEGER),
      definitions(40, (item) => closed({ a: item, b: item }), { type: 'number' }),
      'BACKWARD',
    ],
  ] as const)
    void test(`${name} is ${strict} under LOSSLESS and ${lenient} under LENIENT`, () =>
      assert.deepEqual([level(previous, next), level(previous, next, 'LENIENT')], [strict, lenient]));

  void test('names the property, the change and the fix for each direction', () => {
    const order = (maxLength: number): object =>
      closed({ items: { type: 'array', items: closed({ sku: { ...STRING, maxLength } }) } });
    const expected = { code: 'CONSTRAINT_NARROWED', path: '$.items[].sku' };
    assert.deepEqual(compare(order(10), order(5)), [
      {
        ...expected,
        change: '"maxLength" of "items[].sku" changed from 10 to 5.',
        fix: 'Keep the value 10, or remove "maxLength".',
      },
    ]);
    assert.deepEqual(compare(order(5), order(10), 'FORWARD'), [
      { ...expected, change: '"maxLength" of "items[].sku" changed from 5 to 10.', fix: 'Keep the value 5.' },
    ]);
  });

  void test('suggests LENIENT only for the changes that it allows', () => {
    const found = compare(open({ a: STRING }), open({ a: INTEGER, b: STRING, c: STRING }, ['c']));
    assert.deepEqual(
      found.filter(({ fix }) => fix.includes('LENIENT')).map(({ path }) => path),
      ['$.b'],
    );
  });

  void test('reports the edited variant of a union, and names a removed one', () => {
    const previous = { oneOf: [variant('a'), variant('b', { size: STRING }), variant('c')] };
    const found = compare(previous, { oneOf: [variant('a'), variant('b', { size: INTEGER })] });
    assert.equal(summarize(found), 'TYPE_NARROWED $.size, SUM_TYPE_NARROWED $');
    assert.match(found[1]!.change, /no alternative for "kind": "c"/);
  });

  void test('compares a union of 200 variants that all changed', () => {
    const union = (size: object): object => ({
      oneOf: Array.from({ length: 200 }, (_, index) => variant(`v${index}`, { size })),
    });
    assert.deepEqual(compare(union(INTEGER), union({ type: 'number' })), []);
  });

  void test('stops a comparison whose alternatives multiply', () => {
    const product = {
      allOf: Array.from({ length: 40 }, (_, index) => ({
        anyOf: [{ required: [`a${index}`] }, { required: [`b${index}`] }],
      })),
    };
    assert.throws(() => compare(product, STRING), {
      name: 'InvalidSchemaError',
      message: /more than \d+ steps/,
    });
  });

  void test('accepts only an unchanged schema if a dynamic reference has several targets', () => {
    const tree = (leaf: object): object => ({
      $dynamicAnchor: 'node',
      properties: { leaf, child: { $id: 'child', $dynamicAnchor: 'node', items: { $dynamicRef: '#node' } } },
    });
    assert.deepEqual([level(tree(STRING), tree(STRING)), level(tree(STRING), tree({}))], ['FULL', 'NONE']);
  });
});

void describe('generated schemas', () => {
  for (const target of ['draft-4', 'draft-7', 'draft-2020-12'] as const)
    void test(`zod schemas evolve in ${target}`, () => {
      const shape = {
        email: z.email(),
        at: z.iso.datetime(),
        count: z.int().positive(),
        status: z.enum(['new', 'paid']),
        tags: z.record(z.string(), z.string()),
        point: z.tuple([z.number(), z.number()]),
        pet: z.discriminatedUnion('kind', [
          z.object({ kind: z.literal('cat') }),
          z.object({ kind: z.literal('dog') }),
        ]),
      };
      const schema = (changes: object): object =>
        z.toJSONSchema(z.object({ ...shape, ...changes }), { target });
      const levels = (changes: object): string[] => [
        level(schema({}), schema(changes)),
        level(schema({}), schema(changes), 'LENIENT'),
      ];
      assert.deepEqual(levels({ note: z.string().optional() }), ['BACKWARD', 'FULL']);
      assert.deepEqual(levels({ note: z.string().default('') }), ['NONE', 'FULL']);
      assert.deepEqual(levels({ note: z.string() }), ['NONE', 'NONE']);
      const pet = z.discriminatedUnion('kind', [...shape.pet.options, z.object({ kind: z.literal('fish') })]);
      for (const wider of [
        { email: shape.email.nullable() },
        { count: z.number() },
        { status: z.string() },
        { pet },
      ])
        assert.deepEqual(levels(wider), ['BACKWARD', 'BACKWARD']);
    });

  void test('TypeBox schemas evolve, with recursion, repeated ids and closed intersections', () => {
    const schema = (extra: object, states = ['new']): object => {
      const tree = Type.Recursive((self) => Type.Object({ children: Type.Array(self), ...extra }), {
        $id: 'Tree',
      });
      const state = Type.Union(states.map((item) => Type.Literal(item)));
      return Type.Intersect([Type.Object({ left: tree, right: tree }), Type.Object({ state, ...extra })], {
        unevaluatedProperties: false,
      });
    };
    assert.equal(level(schema({}), schema({}, ['new', 'paid'])), 'BACKWARD');
    const withNote = schema({ note: Type.Optional(Type.String()) });
    assert.equal(
      summarize(compare(schema({}), withNote)),
      'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL $.left.note, PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL $.right.note',
    );
    assert.equal(level(schema({}), withNote, 'LENIENT'), 'FULL');
  });

  void test('pydantic schemas evolve, although they do not name their draft', () => {
    // The output of model_json_schema() in pydantic 2.14, without titles.
    const schema = (statuses: string[], extra: object = {}, second: object = INTEGER): object => ({
      $ref: '#/$defs/Order',
      $defs: {
        Status: { enum: statuses, type: 'string' },
        Order: open(
          {
            status: { $ref: '#/$defs/Status', default: 'new' },
            point: { maxItems: 2, minItems: 2, prefixItems: [INTEGER, second], type: 'array' },
            parent: { anyOf: [{ $ref: '#/$defs/Order' }, { type: 'null' }], default: null },
            ...extra,
          },
          ['point'],
        ),
      },
    });
    assert.equal(level(schema(['new']), schema(['new', 'paid'])), 'BACKWARD');
    assert.equal(
      summarize(compare(schema(['new']), schema(['new'], {}, STRING))),
      'TYPE_NARROWED $.point[1]',
    );
    const withNote = schema(['new'], { note: { anyOf: [STRING, { type: 'null' }], default: null } });
    assert.deepEqual(
      [level(schema(['new']), withNote), level(schema(['new']), withNote, 'LENIENT')],
      ['FORWARD', 'FULL'],
    );
  });
});
