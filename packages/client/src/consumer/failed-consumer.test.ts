// Tests that a failed consumer releases its partitions even if it is never closed.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { AT, story } from '../testing/consumer-story.ts';
import type { Consumer } from './consumer-api.ts';
import { createConsumer } from './consumer.ts';
import type { Membership, OffsetToCommit } from './membership.ts';

/** A single-member group in which one partition has no committed offset. */
class Alone implements Membership {
  readonly state = { state: 'running' } as const;
  readonly metadata = undefined;
  readonly told: string[] = [];

  start(handler: Parameters<Membership['start']>[0]): void {
    handler.assigned([AT, { topic: 't', partition: 1 }]);
  }

  subscribe(): void {}

  async committed(): Promise<readonly OffsetToCommit[]> {
    return [];
  }

  async committedOnce(): ReturnType<Membership['committedOnce']> {
    return { found: [{ ...AT, offset: 0, leaderEpoch: -1 }], open: [] };
  }

  async commit(offsets: readonly OffsetToCommit[]): Promise<void> {
    this.told.push(...offsets.map(({ offset }) => `commit ${offset}`));
  }

  async leave(): Promise<void> {
    this.told.push('leave');
  }
}

const ways: readonly (readonly [string, (consumer: Consumer) => Promise<unknown>])[] = [
  [
    'a loop',
    async (consumer) => {
      for await (const _ of consumer);
    },
  ],
  ['run()', (consumer) => consumer.run({ handler: () => {} })],
];

void describe('a failed consumer', () => {
  for (const [name, read] of ways)
    story(`leaves its group when ${name} throws the error`, async ({ world, client, partition }) => {
      partition.write('a', 'b');
      const group = new Alone();
      const consumer = createConsumer(
        client,
        { group: 'g', topics: ['t'], from: 'error' },
        { createMembership: () => group },
      );
      await assert.rejects(read(consumer), { code: 'NO_COMMITTED_OFFSET' });
      await world.sleep(1_000);
      assert.equal(group.told.at(-1), 'leave');
      assert.equal(consumer.status.state, 'failed');
      assert.deepEqual(consumer.assignment, []);
      await assert.rejects(read(consumer), { code: 'NO_COMMITTED_OFFSET' });
      await consumer.close();
      assert.equal(consumer.status.state, 'closed');
    });
});
