import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import { batchIdentity, isSameBatch } from './batch-identity.ts';

test('recognizes a batch in which each cluster has set another delete horizon', () => {
  const records = [{ timestamp: 1, key: Buffer.from('deleted'), value: null }];
  const [first, second] = [1000, 2000].map((deleteHorizon) =>
    batchIdentity(buildBatch({ deleteHorizon, records }))!,
  );
  assert(isSameBatch(first!, second!));
});
