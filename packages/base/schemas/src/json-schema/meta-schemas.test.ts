import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jsonSchemaLanguage } from './json-schema-language.ts';
import { createJsonValidator } from './json-schema-validator.ts';

const source = (schema: object) => ({ text: JSON.stringify(schema), references: [] });

for (const $ref of [
  'http://json-schema.org/draft-04/schema#',
  'http://json-schema.org/draft-06/schema#',
  'http://json-schema.org/draft-07/schema#',
  'https://json-schema.org/draft-07/schema',
  'https://json-schema.org/draft/2019-09/schema',
  'https://json-schema.org/draft/2020-12/schema',
])
  test(`validates against ${$ref}, in a schema that can evolve`, () => {
    const schema = { properties: { form: { $ref } } };
    const validate = createJsonValidator(source(schema));
    validate('{"form":{"properties":{"a":{"minLength":1}}}}');
    assert.throws(() => validate('{"form":{"properties":{"a":{"minLength":"x"}}}}'), /minLength/);
    const [previous, next] = [{ ...schema, required: ['form'] }, schema].map((version) =>
      jsonSchemaLanguage.parse(source(version), { isNew: true }),
    );
    assert.deepEqual(jsonSchemaLanguage.compare(previous!, next!, 'BACKWARD', 'LOSSLESS'), []);
  });

test('applies an extension of a meta-schema to nested schemas', () => {
  const $schema = 'https://json-schema.org/draft/2020-12/schema';
  const validate = createJsonValidator(
    source({ $schema, $dynamicAnchor: 'meta', $ref: $schema, required: ['title'] }),
  );
  validate('{"title":"a","items":{"title":"b"}}');
  assert.throws(() => validate('{"title":"a","items":{}}'), /title/);
});
