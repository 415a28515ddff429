import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DataError } from '../data/data-error.ts';
import { isText, RecordDecoder } from './record-decoder.ts';
import { createSchemaDecoder } from './schema-decoder.ts';
import { writeFrame, writePrefix } from './wire-format.ts';

const loadInt = () => createSchemaDecoder({ type: 'AVRO', text: '"int"', references: [] });
const ONE = Buffer.of(2);

test('decodes and encodes data with its schema id in the prefix or in a header', async () => {
  const decoder = new RecordDecoder(loadInt);
  for (const [bytes, header, edited] of [
    [writeFrame(7, ONE), undefined, writeFrame(7, Buffer.of(4))],
    [ONE, writePrefix(7), Buffer.of(4)],
  ] as const) {
    await decoder.prepare(bytes, header);
    assert.equal(decoder.read(bytes, header).value, 1);
    assert.deepEqual(decoder.toJson(bytes, header), { format: 'avro', json: '1' });
    assert.deepEqual([...decoder.fromJson('2', bytes, header)], [...edited]);
  }
});

test('looks a schema up again after a failure of the registry, but not if it is invalid', async () => {
  const errors = [new Error('unreachable'), new DataError('invalid')];
  const decoder = new RecordDecoder(() => Promise.reject(errors.shift()), { maxFailures: 1 });
  const bytes = writeFrame(7, ONE);
  await assert.rejects(decoder.prepare(bytes, undefined)!, /unreachable/);
  await decoder.prepare(bytes, undefined);
  assert.equal(decoder.prepare(bytes, undefined), undefined);
  assert.throws(() => decoder.read(bytes, undefined), /invalid/);
  assert.equal(decoder.prepare(writeFrame(8, ONE), undefined), undefined);
  assert.throws(() => decoder.read(writeFrame(8, ONE), undefined), /too many schema ids/);
});

test('takes UTF-8 for text unless it has a control character that text does not use', () => {
  const ascii = Array.from({ length: 0x21 }, (_, byte) => byte);
  assert.deepEqual(
    ascii.filter((byte) => isText(Uint8Array.of(byte))),
    [0x09, 0x0a, 0x0b, 0x0c, 0x0d, 0x1b, 0x20],
  );
  assert.equal(isText(Uint8Array.of(0xff)), false);
});
