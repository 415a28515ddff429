import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import { batchIdentity, compareBatches } from './batch-identity.ts';

test('does not reject a batch in which each cluster has set another delete horizon', () => {
  const records = [{ timestamp: 1, key: Buffer.from('deleted'), value: null }];
  const [first, second] = [1000, 2000].map((deleteHorizon) =>
    batchIdentity(buildBatch({ deleteHorizon, records }))!,
  );
  assert.equal(compareBatches(first!, second!), 'unknown');
});
