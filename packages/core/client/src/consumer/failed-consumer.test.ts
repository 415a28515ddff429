// Tests that a failed consumer releases its partitions even if it is never closed.

import assert from 'node:assert/strict';
import { describe } from 'node:test';

import { PARTITION_0, scenario } from '../../test-support/consumer/consumer-scenario.ts';
import type { Consumer } from './consumer-api.ts';
import { createConsumer } from './consumer.ts';
import type { Membership, OffsetToCommit } from './membership.ts';

/** A single-member group in which one partition has no committed offset. */
class SoleMembership implements Membership {
  readonly state = { state: 'running' } as const;
  readonly metadata = undefined;
  readonly calls: string[] = [];

  start(handler: Parameters<Membership['start']>[0]): void {
    handler.assigned([PARTITION_0, { topic: 't', partition: 1 }]);
  }

  subscribe(): void {}

  async committed(): Promise<readonly OffsetToCommit[]> {
    return [];
  }

  async tryFetchCommitted(): ReturnType<Membership['tryFetchCommitted']> {
    return { found: [{ ...PARTITION_0, offset: 0, leaderEpoch: -1 }], pending: [] };
  }

  async commit(offsets: readonly OffsetToCommit[]): Promise<void> {
    this.calls.push(...offsets.map(({ offset }) => `commit ${offset}`));
  }

  async leave(): Promise<void> {
    this.calls.push('leave');
  }
}

const readers: readonly (readonly [string, (consumer: Consumer) => Promise<unknown>])[] = [
  [
    'a loop',
    async (consumer) => {
      for await (const _ of consumer);
    },
  ],
  ['run()', (consumer) => consumer.run({ handler: () => {} })],
];

void describe('a failed consumer', () => {
  for (const [name, read] of readers)
    scenario(`leaves its group when ${name} throws the error`, async ({ simulation, client, partition }) => {
      partition.write('a', 'b');
      const group = new SoleMembership();
      const consumer = createConsumer(
        client,
        { group: 'g', topics: ['t'], from: 'error' },
        { createMembership: () => group },
      );
      await assert.rejects(read(consumer), { code: 'NO_COMMITTED_OFFSET' });
      await simulation.sleep(1_000);
      assert.equal(group.calls.at(-1), 'leave');
      assert.equal(consumer.status.state, 'failed');
      assert.deepEqual(consumer.assignment, []);
      await assert.rejects(read(consumer), { code: 'NO_COMMITTED_OFFSET' });
      await consumer.close();
      assert.equal(consumer.status.state, 'closed');
    });

  scenario('stops looking up positions while nothing reads from it', async ({ simulation, client }) => {
    await using consumer = createConsumer(
      client,
      { group: 'g', topics: ['t'], from: 'error' },
      { createMembership: () => new SoleMembership() },
    );
    consumer.start();
    await simulation.sleep(1_000);
    assert.equal(consumer.status.state, 'failed');
  });
});
