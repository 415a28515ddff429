import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { MAX_NOTES_OF_PARTITION, NotedProducers } from './noted-producers.ts';
import { RefusedSequences } from './refused-sequences.ts';
import { TransactionVerifications } from './transaction-verifications.ts';

test('enforces the total limit without letting one client evict the entries of others', () => {
  const noted = new NotedProducers(2000);
  const honest = new RefusedSequences(noted);
  honest.note(1, 0, 5);
  const greedy = Array.from({ length: 10 }, () => new RefusedSequences(noted));
  for (let producerId = 10; producerId < 10 + 2 * MAX_NOTES_OF_PARTITION; producerId++)
    for (const partition of greedy) partition.note(producerId, 0, 0);
  assert.ok(noted.size <= 2000 + greedy.length, `${noted.size}`);
  assert.equal(honest.lowest(1, 0), 5);
  for (const partition of [honest, ...greedy]) partition.clear();
  assert.equal(noted.size, 0);
});

test('failed verifications count towards the limit until the partition is removed', async () => {
  const noted = new NotedProducers(100);
  const partitions = Array.from({ length: 4 }, () => new TransactionVerifications(() => false, noted));
  const gate = {
    bumpsEpochs: true,
    leads: () => true,
    pause: () => undefined,
    ask: () => Promise.resolve(ErrorCode.INVALID_TXN_STATE),
  };
  for (let producerId = 0; producerId < 500; producerId++) {
    const batch = { producerId, producerEpoch: 0, baseSequence: 0, lastOffsetDelta: 0, transactional: true };
    await Promise.all(
      partitions.map(
        (each) => new Promise<void>((settled) => each.verify({ batch, gate, settle: () => settled() }, 0)),
      ),
    );
  }
  assert.ok(noted.size <= 100 + partitions.length, `${noted.size}`);
  for (const each of partitions) each.leave();
  assert.equal(noted.size, 0);
});
