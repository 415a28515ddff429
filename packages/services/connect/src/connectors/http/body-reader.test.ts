import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { BodyReader } from './body-reader.ts';

test('ends the oldest upload when slow uploads hold all memory, and reports each body once', () => {
  const chunk = Buffer.alloc(7 * 2 ** 20);
  const reader = new BodyReader(chunk.length);
  const results: string[] = [];
  const uploads = Array.from({ length: 6 }, (_, index) => {
    const upload = new PassThrough();
    reader.read(upload, (body) => results.push(`${index} ${body.ok ? 'read' : body.rejection.reason}`));
    return upload;
  });
  for (const upload of uploads.slice(0, 5)) upload.emit('data', chunk);
  uploads[1]!.emit('data', Buffer.alloc(1));
  uploads[5]!.emit('data', chunk);
  uploads[3]!.emit('close');
  for (const upload of uploads) for (const event of ['end', 'close']) upload.emit(event);
  assert.deepEqual(results, ['0 incomplete', '1 size', '3 incomplete', '2 read', '4 read', '5 read']);
});
