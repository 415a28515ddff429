import assert from 'node:assert/strict';
import { it } from 'node:test';

import {
  newFetchableTopicResponse,
  newFetchResponse,
  newPartitionData,
} from '@moldau/protocol/generated/fetch.ts';
import { buildBatch } from '@moldau/protocol/records/index.ts';

import { answerSize } from './answer-size.ts';

function batch(records: number): Uint8Array {
  return buildBatch({
    baseOffset: 0,
    records: Array.from({ length: records }, () => ({ value: Buffer.alloc(10), timestamp: 1 })),
  });
}

it('sums the bytes and records of all partitions', () => {
  const [one, two] = [batch(3), batch(4)];
  const partitions = [one, null, two, new Uint8Array(0)].map((records) => newPartitionData({ records }));
  const message = newFetchResponse({
    responses: [newFetchableTopicResponse({ partitions }), newFetchableTopicResponse({ partitions: [] })],
  });
  assert.deepEqual(answerSize(message), { bytes: one.length + two.length, records: 7 });
  assert.deepEqual(answerSize(newFetchResponse({ responses: [] })), { bytes: 0, records: 0 });
});
