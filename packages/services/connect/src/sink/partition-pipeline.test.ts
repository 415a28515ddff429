import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseHistory } from '@moldau/client/service';
import { RewindError } from '../api/connector.ts';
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
