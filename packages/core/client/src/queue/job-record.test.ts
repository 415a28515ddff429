import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LazyHeaders } from '../consumer/fetch/fetched-record.ts';
import { JOB_RETRY_HEADER, type JobOptions, jobRecord, readRetry } from './job-record.ts';

const retryOf = (json: string): unknown => readRetry(LazyHeaders.of([[JOB_RETRY_HEADER, Buffer.from(json)]]));

test("does not copy the queue's own headers from another job", () => {
  const { headers } = jobRecord('v', { headers: { 'moldau.job.id': 'parent', trace: ['a', 'b'] } });
  assert.deepEqual(headers, [
    ['trace', 'a'],
    ['trace', 'b'],
  ]);
});

test('limits an id to 256 bytes, and rejects options that it cannot store exactly', () => {
  assert.equal(jobRecord('v', { id: 'ü'.repeat(128) }).key!.length, 256);
  const invalid: JobOptions[] = [
    { id: `${'ü'.repeat(128)}a` },
    { id: 'a\uD800' },
    { deduplicateFor: 1000 },
    { deliverAt: new Date(Number.NaN) },
  ];
  for (const options of invalid) assert.throws(() => jobRecord('v', options), { code: 'INVALID_ARGUMENT' });
});

test('keeps unlimited attempts, which JSON cannot represent', () => {
  const [header] = jobRecord('v', { retry: { attempts: Infinity } }).headers;
  assert.deepEqual(retryOf(header![1] as string), { attempts: Number.MAX_SAFE_INTEGER });
});

test('ignores invalid retry options that another client has written', () => {
  for (const json of ['{', 'null', '{"attempts":-1}', '{"backoff":"soon"}'])
    assert.equal(retryOf(json), undefined, json);
});
