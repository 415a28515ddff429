import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { saveRecords } from './save-records.ts';

async function* records(value: string, error?: Error) {
  yield {
    topic: 't',
    partition: 0,
    offset: 0,
    timestamp: 1,
    key: null,
    value: Buffer.from(value),
    headers: [],
  };
  if (error !== undefined) throw error;
}

test('can be repeated, but leaves no partial file and replaces no other records', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-save-'));
  const path = join(directory.path, 'saved.jsonl');
  await assert.rejects(saveRecords(path, records('a', new Error('disconnected'))), /disconnected/);
  assert.deepEqual(readdirSync(directory.path), []);
  assert.equal(await saveRecords(path, records('a')), 1);
  assert.equal(await saveRecords(path, records('a')), 1);
  await assert.rejects(saveRecords(path, records('b')), /already exists/);
  await assert.rejects(saveRecords(join(directory.path, 'missing', 'a'), records('a')), /node is fenced/);
  assert.match(readFileSync(path, 'utf8'), /^{"topic":"t",.*"value":"a".*}\n$/);
});
