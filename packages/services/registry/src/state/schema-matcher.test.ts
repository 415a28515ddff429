import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { avroRecord, MemoryRegistry } from '../../test-support/memory-registry.ts';

function withForeignSchema(schema: string, schemaType: string): MemoryRegistry {
  const key = JSON.stringify({ keytype: 'SCHEMA', subject: 'a', version: 1, magic: 1 });
  return new MemoryRegistry({ records: [{ key, value: JSON.stringify({ id: 7, schema, schemaType }) }] });
}

const json = (schema: object): object => ({ schemaType: 'JSON', schema: JSON.stringify(schema) });

describe('SchemaMatcher', () => {
  const cases = {
    AVRO: [
      '{"fields":[{"name":"x","type":{"type":"int"}}],"name":"shop.Order","type":"record"}',
      '{"type": "record", "name": "Order", "namespace": "shop", "fields": [{"name": "x", "type": "int"}]}',
    ],
    JSON: [
      '{"properties":{"a":{"type":"string"},"b":{"type":"integer"}},"type":"object"}',
      '{"type": "object", "properties": {"b": {"type": "integer"}, "a": {"type": "string"}}}',
    ],
    PROTOBUF: [
      'syntax = "proto3";\npackage shop;\n\nmessage Order {\n  .shop.Item item = 1;\n}\n\nmessage Item {\n}\n',
      'syntax="proto3"; package shop; /* An order. */ message Order { Item item = 1; } message Item {}',
    ],
  };
  for (const [schemaType, [stored, schema]] of Object.entries(cases)) {
    it(`finds the id of a ${schemaType} schema that another registry has formatted`, async () => {
      const registry = withForeignSchema(stored!, schemaType);
      assert.equal((await registry.ok('POST /subjects/a', { schemaType, schema })).id, 7);
      assert.equal(await registry.register('a', { schemaType, schema }), 7);
      assert.equal(registry.records.length, 1);
      assert.equal(await registry.register('b', { schemaType, schema }), 7);
      assert.equal((await registry.ok('GET /subjects/b/versions/1')).schema, stored);
      assert.equal(
        (await registry.restartAfterCompaction().ok('POST /subjects/b', { schemaType, schema })).id,
        7,
      );
    });
  }

  it('assigns a new id to a different schema that has the same words', async () => {
    const registry = withForeignSchema(avroRecord('x', 'y').schema, 'AVRO');
    assert.equal(await registry.register('b', avroRecord('y', 'x')), 8);
  });

  it('serves a stored schema that does not parse, and explains how to replace it', async () => {
    const registry = withForeignSchema('{"type":"unknown"}', 'AVRO');
    assert.equal((await registry.ok('GET /schemas/ids/7')).schema, '{"type":"unknown"}');
    assert.equal(await registry.errorCode('POST /subjects/a', avroRecord('x')), 40403);
    assert.match(
      (await registry.request('POST /subjects/a/versions', avroRecord('x'))).text,
      /version 1.*NONE/,
    );
  });

  it('ignores the order of JSON properties only with normalization', async () => {
    const registry = new MemoryRegistry();
    const [first, second] = [json({ type: 'object', title: 'T' }), json({ title: 'T', type: 'object' })];
    await registry.register('a', first);
    assert.equal(await registry.errorCode('POST /subjects/a', second), 40403);
    assert.equal((await registry.ok('POST /subjects/a?normalize=true', second)).id, 1);
    await registry.ok('PUT /config', { normalize: true });
    assert.equal(await registry.register('a', second), 1);
  });

  it('does not call the analyzer for a repeated request', async () => {
    const registry = new MemoryRegistry();
    const body = { schema: ` ${avroRecord('x').schema}` };
    const requests = async (): Promise<void> => {
      await registry.register('a', body);
      await registry.ok('POST /subjects/a?normalize=true', body);
      await registry.ok('GET /schemas/ids/1?format=resolved');
      assert.equal(await registry.errorCode('POST /subjects/a', avroRecord('y')), 40403);
    };
    await requests();
    const calls = registry.analyzerCalls;
    await requests();
    assert.equal(registry.analyzerCalls, calls);
  });
});
