import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { emptyImage } from '../../metadata-image/apply-change.ts';
import { PartitionLimits } from './partition-limits.ts';

it('caps partitions at the memory limit regardless of config, except for internal topics', () => {
  const limits = new PartitionLimits(emptyImage(), parseBrokerConfig('', []).config, 100);
  assert.equal(limits.checkCapacity('t', 100), undefined);
  limits.add(100);
  assert.deepEqual(limits.checkCapacity('t', 1), {
    errorCode: ErrorCode.POLICY_VIOLATION,
    errorMessage: 'The cluster has 100 partition(s); 1 more would exceed the 100 that fit in memory.',
  });
  assert.equal(limits.checkCapacity('__consumer_offsets', 50), undefined);
});
