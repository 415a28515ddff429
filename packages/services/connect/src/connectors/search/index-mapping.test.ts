import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson } from '@moldau/schemas/data/json';
import { encodeDocument, type MappingNode, mappingUpdate } from './index-mapping.ts';

const encode = (json: string, mapping: MappingNode, merged = false) =>
  encodeDocument(parseJson(json), undefined, mapping, { usesSchema: false, compactMaps: true, merged });

for (const json of ['0.99', '"0.99"', '9007199254740993.5'])
  test(`rejects ${json} for an integer field, which would truncate it`, () => {
    const mapping = { properties: { n: { type: 'long' } } };
    assert.throws(() => encode(`{"n":${json}}`, mapping), /would truncate/);
    encode('{"n":12.00}', mapping);
  });

test('rejects a number that an upsert would round', () => {
  const json = '{"n":0.12345678901234567890123}';
  assert.throws(() => encode(json, {}, true), /would round/);
  encode(json, {}, false);
});

test('maps a new field as a double if any document of the batch has a fraction', () => {
  const documents = ['{"n":1}', '{"n":1.5}', '{"n":2}'].map((json) => encode(json, {}));
  assert.deepEqual(mappingUpdate(documents, 256), { properties: { n: { type: 'double' } } });
});

for (const mapping of [{ dynamic: 'strict' }, { dynamic_templates: [{}] }])
  test(`maps no field in an index with ${JSON.stringify(mapping)}`, () => {
    assert.equal(mappingUpdate([encode('{"n":1}', mapping)], 256), undefined);
  });
