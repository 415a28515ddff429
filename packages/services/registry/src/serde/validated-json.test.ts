import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, topic } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { validatedJson } from './validated-json.ts';

test('validates plain JSON in both directions', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect(broker.connection);
  const schema = { type: 'object', properties: { id: { $ref: 'id.json' } }, required: ['id'] };
  const value = validatedJson(schema, { references: { 'id.json': { type: 'integer' } } });
  const producer = kafka.producer();
  await assert.rejects(producer.send(topic('clicks', { value }), { value: { id: 'a' } }), /#\/id/);
  assert.equal(Buffer.from(value.serialize({ id: 1 })!).toString(), '{"id":1}');
  const read = (text: string) => value.deserialize(Buffer.from(text));
  assert.deepEqual(read('{"id":1,"other":2}'), { id: 1, other: 2 });
  assert.throws(() => read('{}'), /"id" is missing/);
  assert.throws(() => read('{"id":9007199254740993}'), { name: 'DataError' });
  const invalid = topic('clicks', { value: validatedJson('{') });
  await assert.rejects(producer.send(invalid, { value: 1 }), /schema is invalid/);
});
