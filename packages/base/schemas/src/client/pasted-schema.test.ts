import assert from 'node:assert/strict';
import { test } from 'node:test';
import avsc from 'avsc';
import protobuf from 'protobufjs';
import { openPastedSchema } from './pasted-schema.ts';
import { withTimeout } from './schema-decoder.ts';

const AVRO =
  '{"type":"record","name":"Order","fields":[{"name":"count","type":"int"},{"name":"note","type":"string"}]}';
const PROTO =
  'syntax = "proto3"; package shop; message Other { string a = 1; } message Order { int64 id = 1; }';
const avroBytes = avsc.Type.forSchema(JSON.parse(AVRO) as avsc.Schema).toBuffer({ count: 0, note: 'kettle' });
const Order = protobuf.parse(PROTO).root.lookupType('Order');
const protoBytes = Order.encode(Order.fromObject({ id: '9223372036854775807' })).finish();
const framed = (id: number, ...rest: Iterable<number>[]) =>
  Buffer.from([0, 0, 0, 0, id, ...rest.flatMap((it) => [...it])]);

test('decodes bare and framed data with a pasted schema', async () => {
  for (const bytes of [avroBytes, framed(1, avroBytes)])
    assert.equal((await openPastedSchema('avro', AVRO)).toJson(bytes), '{"count":0,"note":"kettle"}');
  for (const bytes of [protoBytes, framed(1, [2, 2], protoBytes)])
    assert.equal(
      (await openPastedSchema('protobuf', PROTO, 'shop.Order')).toJson(bytes),
      '{"id":9223372036854775807}',
    );
  await assert.rejects(openPastedSchema('protobuf', PROTO, 'Missing'), /no top-level message Missing/);
});

test('rejects schemas and data that would expand without limit', async () => {
  const nulls = await openPastedSchema('avro', '{"type":"array","items":"null"}');
  assert.throws(() => nulls.toJson(Buffer.from([0xfe, 0xff, 0xff, 0xff, 0x7f, 0])), /elements and fields/);
  const endless = await openPastedSchema(
    'avro',
    '{"type":"record","name":"A","fields":[{"name":"a","type":"A"}]}',
  );
  assert.throws(() => endless.toJson(Buffer.alloc(0)), /nested/);
  await assert.rejects(openPastedSchema('protobuf', `${'message A {'.repeat(10_000)}${'}'.repeat(10_000)}`));
});

test('encodes edited JSON with the schema, message type and framing of the original', async () => {
  const edited = Order.encode(Order.fromObject({ id: '-9223372036854775808' })).finish();
  const decoder = await openPastedSchema('protobuf', PROTO, 'Order');
  const json = '{"id": -9223372036854775808}';
  assert.deepEqual([...decoder.fromJson(json, protoBytes)], [...edited]);
  assert.deepEqual(decoder.fromJson(json, framed(9, [2, 2], protoBytes)), framed(9, [2, 2], edited));
  assert.throws(() => decoder.fromJson('{"di":1}', protoBytes), /no such field/);

  const fields = [
    { name: 'blob', type: ['null', 'bytes'] },
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
    { name: 'tags', type: { type: 'map', values: 'double' } },
  ];
  const schema = { type: 'record', name: 'Event', fields };
  const value = { blob: Buffer.from([255]), at: 1_764_000_000_123, tags: { a: 0.1 } };
  const original = framed(3, avsc.Type.forSchema(schema as avsc.Schema).toBuffer(value));
  const avro = await openPastedSchema('avro', JSON.stringify(schema));
  assert.deepEqual(avro.fromJson(avro.toJson(original), original), original);
});

test('interrupts a parser that does not finish', () => {
  const hang = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000);
  assert.throws(() => withTimeout(hang), { name: 'DataError', message: /took more than 2000 ms/ });
});
