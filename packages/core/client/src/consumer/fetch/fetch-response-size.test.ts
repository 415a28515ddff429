import assert from 'node:assert/strict';
import { it } from 'node:test';

import {
  newFetchableTopicResponse,
  newFetchResponse,
  newPartitionData,
} from '@moldau/protocol/messages/fetch';
import { buildBatch } from '@moldau/protocol/records';

import { measureFetchResponse } from './fetch-sizer.ts';

function batch(records: number): Uint8Array {
  return buildBatch({
    baseOffset: 0,
    records: Array.from({ length: records }, () => ({ value: Buffer.alloc(10), timestamp: 1 })),
  });
}

it('sums the bytes and records of all partitions', () => {
  const [first, second] = [batch(3), batch(4)];
  const partitions = [first, null, second, new Uint8Array(0)].map((records) => newPartitionData({ records }));
  const message = newFetchResponse({
    responses: [newFetchableTopicResponse({ partitions }), newFetchableTopicResponse({ partitions: [] })],
  });
  assert.deepEqual(measureFetchResponse(message), { bytes: first.length + second.length, records: 7 });
  assert.deepEqual(measureFetchResponse(newFetchResponse({ responses: [] })), { bytes: 0, records: 0 });
});
