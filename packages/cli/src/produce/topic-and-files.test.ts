import assert from 'node:assert/strict';
import { test } from 'node:test';
import { topicAndFiles } from './produce.ts';

test('treats the first operand as the topic', () => {
  assert.deepEqual(topicAndFiles('orders', ['a.txt'], 'lines'), { topic: 'orders', files: ['a.txt'] });
  assert.deepEqual(topicAndFiles('orders', ['a.jsonl'], 'json'), { topic: 'orders', files: ['a.jsonl'] });
  assert.throws(() => topicAndFiles(undefined, [], 'lines'), /No topic was specified/);
});

test('with -F json, treats a first operand that looks like a file name as a file', () => {
  for (const file of ['a.jsonl', 'a.json', 'a.ndjson', './a', '/tmp/orders'])
    assert.deepEqual(topicAndFiles(file, ['b'], 'json'), { topic: undefined, files: [file, 'b'] });
  assert.deepEqual(topicAndFiles(undefined, [], 'json'), { topic: undefined, files: [] });
});
