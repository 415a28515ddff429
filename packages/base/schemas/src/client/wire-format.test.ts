import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import {
  peekSchemaId,
  readFrame,
  readMessageIndexes,
  subjectName,
  writeFrame,
  writeMessageIndexes,
  writePrefix,
} from './wire-format.ts';

const GUID = '89791762-2336-4186-9674-299b90a802e2';
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(/[ -]/g, ''), 'hex');

test('writes and reads a prefix with an id or a GUID', () => {
  for (const [schemaId, bytes] of [
    [0x7f_00_01_02, hex('00 7f000102 ab')],
    [GUID, hex(`01 ${GUID} ab`)],
  ] as const) {
    assert.deepEqual(writeFrame(schemaId, hex('ab')), bytes);
    assert.deepEqual(readFrame(bytes), { schemaId, body: hex('ab') });
  }
});

test('prefers the header, and moves its message indexes in front of the data', () => {
  const data = hex('00 00000001');
  assert.deepEqual(readFrame(data, writePrefix(GUID)), { schemaId: GUID, body: data });
  assert.deepEqual(readFrame(hex('08'), hex(`01 ${GUID} 0202`)).body, hex('0202 08'));
  assert.equal(readFrame(data, null).schemaId, 1);
  assert.throws(() => readFrame(data, hex('02')), /schema id header does not start/);
});

test('rejects a short prefix, another magic byte and a negative id', () => {
  for (const text of ['', '00 000001', '01 00000001', '02 00000001', '00 80000000']) {
    assert.equal(peekSchemaId(hex(text)), undefined);
    assert.throws(() => readFrame(hex(text)), { name: 'DataError' });
  }
});

test('writes message indexes as zigzag varints, and the first message as one byte', () => {
  assert.deepEqual([...writeMessageIndexes([0])], [0]);
  assert.deepEqual([...writeMessageIndexes([1, 0, 64])], [6, 2, 0, 0x80, 1]);
  fc.assert(
    fc.property(fc.array(fc.nat(), { minLength: 1 }), (indexes) => {
      const bytes = writeMessageIndexes(indexes);
      assert.deepEqual(readMessageIndexes(Buffer.concat([bytes, hex('08')])), {
        indexes,
        length: bytes.length,
      });
    }),
  );
  for (const text of ['', '01', '04 02', 'feffffff0f', '808080808000'])
    assert.throws(() => readMessageIndexes(hex(text)), { name: 'DataError' });
});

test('names subjects by the three strategies', () => {
  assert.equal(subjectName('topic', 'orders', 'key'), 'orders-key');
  assert.equal(subjectName('record', 'orders', 'key', 'shop.Order'), 'shop.Order');
  assert.equal(subjectName('topic-record', 'orders', 'key', 'shop.Order'), 'orders-shop.Order');
  assert.throws(() => subjectName('record', 'orders', 'key'), /requires a schema with a name/);
});
