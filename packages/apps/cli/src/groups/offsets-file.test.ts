import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatOffsets, parseOffsets } from './offsets-file.ts';

test('round-trips exported offsets and accepts comments and quotes', () => {
  const offsets = [
    { topic: 'orders', partition: 0, offset: 12 },
    { topic: 'a.b-c', partition: 3, offset: 0 },
  ];
  assert.deepEqual(parseOffsets(formatOffsets(offsets), 'f'), offsets);
  assert.deepEqual(parseOffsets('# kept on Monday\n"orders",1,5\r\n\n', 'f'), [
    { topic: 'orders', partition: 1, offset: 5 },
  ]);
});

test('reports the number of an invalid line', () => {
  assert.throws(
    () => parseOffsets('orders,0,1\norders,0,x', 'f.csv'),
    /f.csv, line 2: "orders,0,x" is not topic,partition,offset/,
  );
  assert.throws(() => parseOffsets('', 'f.csv'), /no offsets/);
});
