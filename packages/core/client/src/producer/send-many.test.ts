import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedClock } from '@moldau/runtime/simulated';

import { RecordGroup } from './batch/record-group.ts';
import type { AnyRecord } from './record-serialization.ts';
import { type RecordSink, sendAll } from './send-many.ts';

const acceptingSink: RecordSink = { offer: () => undefined };

function send(records: AsyncIterable<AnyRecord>, signal?: AbortSignal): Promise<void> {
  return sendAll(acceptingSink, 't', records, new RecordGroup('t'), new SimulatedClock(), signal);
}

test('stops on abort even if the iterable is blocked', async () => {
  const abort = new AbortController();
  async function* records(): AsyncGenerator<AnyRecord> {
    yield { value: 'a' };
    abort.abort(new Error('enough'));
    await new Promise(() => {});
  }
  await assert.rejects(send(records(), abort.signal), { code: 'ABORTED', cause: new Error('enough') });
});

test('calls return() on an aborted iterable, but not on one that ended or threw', async () => {
  const returned: string[] = [];
  const records = (name: string, last: () => IteratorResult<AnyRecord>): AsyncIterable<AnyRecord> => {
    let count = 0;
    return {
      [Symbol.asyncIterator]: () => ({
        next: async () => (count++ === 0 ? { done: false, value: { value: 'a' } } : last()),
        return: async () => {
          returned.push(name);
          return { done: true, value: undefined };
        },
      }),
    };
  };
  const { signal } = new AbortController();
  await send(
    records('ends', () => ({ done: true, value: undefined })),
    signal,
  );
  const broken = records('throws', () => {
    throw new Error('of the iterable');
  });
  await assert.rejects(send(broken, signal), /of the iterable/);
  const abort = new AbortController();
  const aborted = records('aborted', () => {
    abort.abort();
    return { done: false, value: { value: 'b' } };
  });
  await assert.rejects(send(aborted, abort.signal), { code: 'ABORTED' });
  assert.deepEqual(returned, ['aborted']);
});
