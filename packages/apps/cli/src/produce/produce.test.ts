import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splitOperands } from './produce.ts';

test('treats the first operand as the topic', () => {
  assert.deepEqual(splitOperands('orders', ['a.txt'], 'lines'), { topic: 'orders', files: ['a.txt'] });
  assert.deepEqual(splitOperands('orders', ['a.jsonl'], 'json'), { topic: 'orders', files: ['a.jsonl'] });
  assert.throws(() => splitOperands(undefined, [], 'lines'), /No topic was specified/);
});

test('with -F json, treats a first operand that looks like a file name as a file', () => {
  for (const file of ['a.jsonl', 'a.json', 'a.ndjson', './a', '/tmp/orders'])
    assert.deepEqual(splitOperands(file, ['b'], 'json'), { topic: undefined, files: [file, 'b'] });
  assert.deepEqual(splitOperands(undefined, [], 'json'), { topic: undefined, files: [] });
});
