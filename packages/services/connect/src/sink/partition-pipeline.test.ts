import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseHistory } from '@moldau/client/service';
import { RetriableError, RewindError } from '../api/connector.ts';
import type { PartitionWriter } from '../api/writer-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import type { DeadLetters } from './dead-letters.ts';
import { DestinationHistory } from './history/destination-history.ts';
import { PartitionPipeline } from './partition-pipeline.ts';
import type { RetryOptions } from '../toolkit/retry.ts';

/** Returns a pipeline at offset 0, whose destination already has the offsets before 100. */
function catchUp() {
  const partition = { topic: 'clicks', partition: 0, signal: new AbortController().signal, validations: 0 };
  const writer: PartitionWriter = {
    position: 100,
    put: async () => {},
    flush: async () => 100,
    discard: async () => {},
  };
  const history = new DestinationHistory(parseHistory('v1 topic=100/ has=100/0/0/100 branch=0/0//0'), {
    redrives: { select: async (records) => ({ records }) },
    isReplica: false,
  });
  const pipeline = new PartitionPipeline({
    partition,
    startOffset: 0,
    open: async () => ({ writer, history }),
    conversion: {} as Conversion,
    toRaw: () => assert.fail('no record is rejected'),
    retryOptions: { clock: { monotonic: () => 0 } } as RetryOptions,
    deadLetters: { canSkip: () => true } as unknown as DeadLetters,
  });
  const readTo = (next: number): Promise<void> => pipeline.write([], next);
  return { partition, pipeline, readTo };
}

void test('commits no offset that it has not read, even if the destination is ahead', async () => {
  const { pipeline, readTo } = catchUp();
  await readTo(40);
  assert.equal(pipeline.durable, 40);
});

void test('checks the destination again if the log can have changed while records are skipped', async () => {
  const { partition, readTo } = catchUp();
  await readTo(40);
  partition.validations++;
  await assert.rejects(readTo(80), RewindError);
});

void test("relies on the consumer's validation once it has reached the destination's offset", async () => {
  const { partition, readTo } = catchUp();
  await readTo(100);
  partition.validations++;
  await assert.doesNotReject(readTo(120));
});

void test('stores the dead letter of a rejected record before the destination moves past it', async () => {
  const events: string[] = [];
  const writer: PartitionWriter = {
    position: 0,
    put: async (records, _next, reject) => reject(records[0]!, new Error('too long')),
    flush: async () => events.push('flush') && 1,
    discard: async () => {},
  };
  const history = new DestinationHistory(parseHistory('v1 topic=0/ has=0/0/0/0 branch=0/0//0'), {
    redrives: { select: async (records) => ({ records }) },
    isReplica: false,
  });
  const deadLetters = { canSkip: () => true, handle: async () => void events.push('dead letter') };
  const pipeline = new PartitionPipeline({
    partition: { topic: 'clicks', partition: 0, signal: new AbortController().signal, validations: 0 },
    startOffset: 0,
    open: async () => ({ writer, history }),
    conversion: {} as Conversion,
    toRaw: (record) => record,
    retryOptions: { clock: { monotonic: () => 0 } } as RetryOptions,
    deadLetters: deadLetters as unknown as DeadLetters,
  });
  const record = { topic: 'clicks', partition: 0, offset: 0, key: null, value: null, headers: new Map() };
  await pipeline.write([record as never], 1);
  assert.deepEqual(events, ['dead letter', 'flush']);
});

/** Returns a pipeline at offset 0. Its writer buffers until a forced flush, and no `bad` can be converted. */
function buffer({ canSkip = true, ...overrides }: Partial<PartitionWriter> & { canSkip?: boolean } = {}) {
  const events: string[] = [];
  let end = 0;
  const writer: PartitionWriter = {
    position: 0,
    async put(records, next) {
      events.push(`put ${records.map(({ offset }) => offset).join()}`);
      end = next;
    },
    flush: async (force) => (force ? end : 0),
    discard: async () => {},
    ...overrides,
  };
  const history = new DestinationHistory(parseHistory('v1 topic=0/ has=0/0/0/0 branch=0/0//0'), {
    redrives: { select: async (records) => ({ records }) },
    isReplica: false,
  });
  const handle: DeadLetters['handle'] = async (rejected) => {
    if (!canSkip) throw new Error('rejected');
    events.push(`dead letter ${rejected.map(({ record }) => record.offset).join()}`);
  };
  const read = (value: unknown) => (value === 'bad' ? assert.fail('invalid') : { value });
  const pipeline = new PartitionPipeline({
    partition: { topic: 'clicks', partition: 0, signal: new AbortController().signal, validations: 0 },
    startOffset: 0,
    open: async () => ({ writer, history }),
    conversion: { value: { read } } as unknown as Conversion,
    toRaw: (record) => record,
    retryOptions: { clock: { monotonic: () => 0 } } as RetryOptions,
    deadLetters: { canSkip: () => canSkip, handle } as unknown as DeadLetters,
  });
  const write = (...values: string[]): Promise<void> =>
    pipeline.write(
      values.map((value, offset) => ({ topic: 'clicks', offset, key: null, value }) as never),
      values.length,
    );
  return { pipeline, events, write };
}

const NO_DEADLINE = new AbortController().signal;

void test('is neither durable nor idle until the writer has stored its buffer', async () => {
  const { pipeline, write } = buffer();
  await write('a', 'b');
  assert.deepEqual([pipeline.durable, pipeline.isIdle], [0, false]);
  await pipeline.flush();
  assert.deepEqual([pipeline.durable, pipeline.isIdle], [2, true]);
});

void test('stores the dead letter of an unreadable record before the writer gets its batch', async () => {
  const { events, write } = buffer();
  await write('a', 'bad', 'c');
  assert.deepEqual(events, ['dead letter 1', 'put 0,2']);
});

void test('delivers exactly the records before one that fails the task', async () => {
  const { pipeline, events, write } = buffer({ canSkip: false });
  await assert.rejects(write('a', 'bad', 'c'), /rejected/);
  await pipeline.end(NO_DEADLINE);
  assert.deepEqual([events, pipeline.durable], [['put 0'], 1]);
});

void test('never uses a writer again after it has failed', async () => {
  const { pipeline, write } = buffer({ put: () => Promise.reject(new RangeError()), flush: async () => 1 });
  await assert.rejects(write('a'), RangeError);
  await assert.rejects(pipeline.flush(), RangeError);
  assert.equal(pipeline.durable, 0);
});

void test('leaves its records to the next owner if the last flush fails temporarily', async () => {
  const { pipeline, write } = buffer({
    flush: async (force) => (force ? assert.fail(new RetriableError()) : 0),
  });
  await write('a');
  await pipeline.end(NO_DEADLINE);
  assert.deepEqual([pipeline.durable, pipeline.isClosed], [0, true]);
});

void test('gives up a last flush that hangs at the deadline', async () => {
  const { pipeline, write } = buffer({ flush: async (force) => (force ? new Promise(() => {}) : 0) });
  await write('a');
  const deadline = new AbortController();
  const ended = pipeline.end(deadline.signal).then(() => true);
  deadline.abort();
  assert.equal(await Promise.race([ended, new Promise(setImmediate)]), true);
});
