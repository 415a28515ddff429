import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Admin } from '@moldau/client';
import { deleteProcessed } from './committer.ts';

test('deletes no repartition record whose commit a failover has lost', async () => {
  const topic = '_streams.shop.counts-repartition';
  let deleted: unknown;
  const admin = {
    groups: { committed: async () => [40, 70].map((offset, partition) => ({ topic, partition, offset })) },
    topics: {
      async deleteRecords(targets: unknown) {
        deleted = targets;
        return { orThrow() {} };
      },
    },
  };
  const targets = [0, 1, 2].map((partition) => ({ topic, partition, before: 50 }));
  await deleteProcessed(admin as unknown as Admin, 'shop', targets, new AbortController().signal);
  assert.deepEqual(deleted, [{ topic, partition: 1, before: 50 }]);
});
