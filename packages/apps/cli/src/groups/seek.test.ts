import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseTarget } from './seek.ts';

const NOW = 1_764_000_000_000;
const target = (text: string): unknown => parseTarget(text, NOW, () => 'orders,0,7\n');

test('parses every form of seek target', () => {
  assert.equal(target('earliest'), 'earliest');
  assert.deepEqual(target('offset:100'), { offset: 100 });
  assert.deepEqual(target('shift:-5'), { shift: -5 });
  assert.deepEqual(target('-1h'), { time: NOW - 3_600_000 });
  assert.deepEqual(target('time:1764000000000'), { time: NOW });
  assert.deepEqual(target('file:x.csv'), { offsets: [{ topic: 'orders', partition: 0, offset: 7 }] });
});

test('rejects invalid seek targets', () => {
  for (const text of ['', 'begin', 'offset:-1', 'shift:x', '12'])
    assert.throws(() => target(text), /not a valid seek target/, text);
});
