import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { INCREMENTAL_CODECS } from '../src/generated/incremental-codecs.ts';
import { deleteRecordsRequest, newDeleteRecordsRequest } from '../src/generated/delete-records.ts';
import { Reader } from '../src/reader.ts';
import { Writer } from '../src/writer.ts';
import { loadGeneratedCodecs } from '../test-support/generated-codecs.ts';
import { randomBelow, randomMessage } from '../test-support/random-message.ts';

function runToEnd<Result>(steps: Generator<undefined, Result>): { result: Result; yields: number } {
  for (let yields = 0; ; yields++) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, yields };
  }
}

test('incremental codecs produce the same result as the normal codecs', async () => {
  let compared = 0;
  for (const { message, codec, versions } of await loadGeneratedCodecs()) {
    const steps = await INCREMENTAL_CODECS[message.apiKey]?.();
    const { readRequest, writeResponse } = steps ?? {};
    const isRequest = message.name.endsWith('Request');
    if (isRequest ? readRequest === undefined : writeResponse === undefined) continue;
    for (const version of versions) {
      fc.assert(
        fc.property(fc.integer(), (seed) => {
          const value = randomMessage(message, version, randomBelow(seed));
          const writer = new Writer();
          codec.encode(writer, value, version);
          const bytes = writer.toBytes();
          if (isRequest) {
            const { result } = runToEnd(readRequest!(new Reader(bytes), version));
            assert.deepEqual(result, codec.decode(new Reader(bytes), version));
          } else {
            const incrementalWriter = new Writer();
            runToEnd(writeResponse!(incrementalWriter, value as never, version));
            assert.deepEqual(incrementalWriter.toBytes(), bytes);
          }
          compared++;
        }),
        { numRuns: 5 },
      );
    }
  }
  assert.ok(compared > 1000);
});

test('yields repeatedly for a large nested array', async () => {
  const partitions = Array.from({ length: 3000 }, (_, partitionIndex) => ({ partitionIndex, offset: 1 }));
  const writer = new Writer();
  deleteRecordsRequest.encode(writer, newDeleteRecordsRequest({ topics: [{ name: 't', partitions }] }), 2);
  const { readRequest, writeResponse } = await INCREMENTAL_CODECS[deleteRecordsRequest.apiKey]!();
  assert.ok(runToEnd(readRequest!(new Reader(writer.toBytes()), 2)).yields > 10);
  const responses = partitions.map(({ partitionIndex }) => ({
    partitionIndex,
    lowWatermark: 1,
    errorCode: 0,
  }));
  const response = { throttleTimeMs: 0, topics: [{ name: 't', partitions: responses }] } as never;
  assert.ok(runToEnd(writeResponse!(new Writer(), response, 2)).yields > 10);
});
