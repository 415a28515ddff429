import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { MAX_PENDING_PER_PARTITION, PendingProducerLimit, RejectedSequences } from './pending-producers.ts';
import { TransactionVerifications } from './transaction-verifications.ts';

test('enforces the total limit without letting one client evict the entries of others', () => {
  const limit = new PendingProducerLimit(2000);
  const honest = new RejectedSequences(limit);
  honest.record(1, 0, 5);
  const greedy = Array.from({ length: 10 }, () => new RejectedSequences(limit));
  for (let producerId = 10; producerId < 10 + 2 * MAX_PENDING_PER_PARTITION; producerId++)
    for (const partition of greedy) partition.record(producerId, 0, 0);
  assert.ok(limit.size <= 2000 + greedy.length, `${limit.size}`);
  assert.equal(honest.lowest(1, 0), 5);
  for (const partition of [honest, ...greedy]) partition.clear();
  assert.equal(limit.size, 0);
});

test('failed verifications count towards the limit until the partition is removed', async () => {
  const limit = new PendingProducerLimit(100);
  const partitions = Array.from({ length: 4 }, () => new TransactionVerifications(() => false, limit));
  const gate = {
    bumpsEpochs: true,
    isLeader: () => true,
    backoff: () => undefined,
    verify: () => Promise.resolve(ErrorCode.INVALID_TXN_STATE),
  };
  for (let producerId = 0; producerId < 500; producerId++) {
    const batch = { producerId, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0, transactional: true };
    await Promise.all(
      partitions.map(
        (verifications) =>
          new Promise<void>((resolve) =>
            verifications.verify({ batch, gate, onVerified: () => resolve() }, 0),
          ),
      ),
    );
  }
  assert.ok(limit.size <= 100 + partitions.length, `${limit.size}`);
  for (const verifications of partitions) verifications.release();
  assert.equal(limit.size, 0);
});
