import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getLogicalType } from '../data/logical-type.ts';
import type { DataSchema } from '../data/schema.ts';
import { declaredSchema } from './declared-schema.ts';

function summarize(schema: DataSchema): string {
  const { type, fields, items, values, optional } = schema;
  assert.equal(optional, true);
  if (fields !== undefined) return `{${fields.map((each) => `${each.field}:${summarize(each)}`).join()}}`;
  const inner = items ?? values;
  return inner === undefined ? (getLogicalType(schema)?.kind ?? type) : `${type}<${summarize(inner)}>`;
}

const [string, integer, number] = ['string', 'integer', 'number'].map((type) => ({ type }));
const time = { type: 'string', format: 'date-time' };
const object = (properties: object) => ({ type: 'object', properties });
const references = [{ name: 'money.json', text: '{"type":"number","multipleOf":0.01}' }];
const typeOf = (schema: object) => summarize(declaredSchema({ text: JSON.stringify(schema), references }));

const CASES: readonly (readonly [name: string, schema: object, expected: string])[] = [
  ['scalars', object({ a: integer, b: number, c: time }), '{a:int64,b:double,c:timestamp}'],
  ['a nullable date', { type: ['string', 'null'], format: 'date' }, 'date'],
  ['a nullable reference', { anyOf: [{ $ref: 'money.json' }, { type: 'null' }] }, 'decimal'],
  ['enums', object({ a: { enum: ['x', null] }, b: { enum: [1, 1.5] } }), '{a:string,b:double}'],
  ['alternatives with different formats', { anyOf: [time, string] }, 'string'],
  ['several types', { type: ['string', 'integer'] }, 'json'],
  ['allOf', { allOf: [object({ a: number }), object({ a: integer, b: time })] }, '{a:int64,b:timestamp}'],
  [
    'a union of objects',
    { oneOf: [object({ a: { const: 'x' }, b: string }), object({ a: { const: 'y' }, b: number, c: time })] },
    '{a:string,b:json,c:timestamp}',
  ],
  [
    'an alternative that narrows a common property',
    { allOf: [object({ a: number }), { anyOf: [object({ a: integer }), object({})] }] },
    '{a:double}',
  ],
  [
    'containers',
    { type: 'array', items: { type: 'object', additionalProperties: time } },
    'array<map<timestamp>>',
  ],
  [
    'a free object and a tuple',
    object({ a: { type: 'object' }, b: { type: 'array', items: [time] } }),
    '{a:json,b:json}',
  ],
  ['recursion', object({ a: { type: 'array', items: { $ref: '#' } } }), '{a:array<json>}'],
];

for (const [name, schema, expected] of CASES)
  test(`derives the types of ${name}`, () => assert.equal(typeOf(schema), expected));

test('gives up on a schema whose expansion is exponential', () => {
  const definitions: Record<string, unknown> = { d40: string };
  for (let level = 0; level < 40; level++) {
    const next = { $ref: `#/definitions/d${level + 1}` };
    definitions[`d${level}`] = { anyOf: [next, next] };
  }
  assert.equal(typeOf({ definitions, allOf: [{ $ref: '#/definitions/d0' }] }), 'json');
});
