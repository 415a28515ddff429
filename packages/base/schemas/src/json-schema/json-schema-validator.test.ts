import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJsonValidator } from './json-schema-validator.ts';

function validate(schema: object | string, value: string): void {
  createJsonValidator({ text: typeof schema === 'string' ? schema : JSON.stringify(schema), references: [] })(
    value,
  );
}

const VIOLATION = { name: 'DataError', message: /violates its JSON Schema/ };
const TOO_MUCH_WORK = { name: 'DataError', message: /cannot be validated: it (takes more|needs too many)/ };

void test('compares numbers exactly', () => {
  validate('{"maximum":9007199254740992,"type":"integer"}', '9007199254740992.0');
  assert.throws(() => validate('{"maximum":9007199254740992}', '9007199254740993'), VIOLATION);
  validate({ multipleOf: 0.01 }, '19.99');
  assert.throws(() => validate({ uniqueItems: true }, '[1,1.0]'), VIOLATION);
});

void test('reports the path and the reason from the alternative that the value is closest to', () => {
  const variant = (kind: string): object => ({
    properties: { kind: { const: kind }, sizes: { items: { type: 'integer' } } },
  });
  assert.throws(
    () => validate({ oneOf: [variant('a'), variant('b'), variant('c')] }, '{"kind":"b","sizes":[1,"x"]}'),
    {
      message: 'The value violates its JSON Schema at #/sizes/1: Expected type integer, but found string.',
    },
  );
});

void test('does not find inherited properties', () => {
  assert.throws(() => validate({ required: ['constructor'] }, '{}'), VIOLATION);
  assert.throws(
    () => validate('{"properties":{"__proto__":{"type":"null"}}}', '{"__proto__":1.0}'),
    VIOLATION,
  );
});

void test('applies the keywords next to $ref only since draft 2019-09', () => {
  const schema = { $ref: '#/definitions/any', definitions: { any: {} }, type: 'string' };
  validate({ ...schema, $schema: 'http://json-schema.org/draft-07/schema#' }, '1');
  assert.throws(
    () => validate({ ...schema, $schema: 'https://json-schema.org/draft/2019-09/schema' }, '1'),
    VIOLATION,
  );
});

void test('resolves a dynamic reference to the outermost anchor', () => {
  const list = { $id: 'list', items: { $dynamicRef: '#item' }, $defs: { item: { $dynamicAnchor: 'item' } } };
  const strings = { $ref: 'list', $defs: { list, item: { $dynamicAnchor: 'item', type: 'string' } } };
  validate(strings, '["a"]');
  assert.throws(() => validate(strings, '[1]'), VIOLATION);
});

void test('finishes for catastrophic patterns and formats in a stored schema', () => {
  const attack = `"${'a'.repeat(100)}!"`;
  assert.throws(() => validate({ pattern: '^(a+)+$' }, attack), VIOLATION);
  assert.throws(
    () => validate({ patternProperties: { '^(a+)+$': {} }, additionalProperties: false }, `{${attack}:1}`),
    VIOLATION,
  );
  assert.throws(() => validate({ pattern: '^(?=(a+)+$)' }, attack), TOO_MUCH_WORK);
  validate({ format: 'url' }, `"http://${'a'.repeat(100)}!"`);
});

void test('stops if the work grows exponentially with the depth of the value', () => {
  const schema = { allOf: [{ items: { $ref: '#' } }, { items: { $ref: '#' } }] };
  validate(schema, '[[[[]]]]');
  assert.throws(() => validate(schema, '['.repeat(100) + ']'.repeat(100)), TOO_MUCH_WORK);
});

void test('validates a recursive union in linear time if its discriminator is last', () => {
  const variant = (op: string): object => ({ properties: { child: { $ref: '#' }, op: { const: op } } });
  validate(
    { oneOf: ['a', 'b', 'c'].map(variant) },
    `${'{"child":'.repeat(100)}{"op":"a"}${',"op":"b"}'.repeat(100)}`,
  );
});

void test('checks uniqueItems of a large array in linear time', () => {
  validate({ uniqueItems: true }, JSON.stringify(Array.from({ length: 50_000 }, (_, id) => ({ id }))));
});

void test('rejects a value only if it reaches a cycle or an unresolved reference', () => {
  const schema = { properties: { a: { $ref: '#/properties/a' }, b: { $ref: 'http://example.com/b' } } };
  validate(schema, '{}');
  assert.throws(() => validate(schema, '{"a":1}'), { name: 'DataError', message: /cycle/ });
  assert.throws(() => validate(schema, '{"b":1}'), { name: 'DataError', message: /never downloaded/ });
});
