import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TopicPartition } from '@moldau/client';
import type { Scheduler } from './scheduler.ts';
import { runStandalone } from './standalone.ts';

interface Subscription {
  readonly topics: readonly RegExp[];
  readonly onRebalance: Record<'assigned' | 'revoked' | 'lost', (partitions: TopicPartition[]) => void>;
}

test('serves the matching targets whose first partition is assigned to it, and reads none', async (t) => {
  const pause = t.mock.fn();
  const consumer = t.mock.fn((_options: Subscription) => ({ pause, run: async () => {} }));
  let served: string[] = [];
  const scheduler = { kafka: { consumer }, assign: (targets: Set<string>) => (served = [...targets]) };
  await runStandalone(scheduler as unknown as Scheduler, ['a.b', 'x-*']);
  const [{ topics, onRebalance }] = consumer.mock.calls[0]!.arguments;
  const matches = (target: string) => topics.some((pattern) => pattern.test(`_schedules.${target}`));
  assert.deepEqual(['a.b', 'a-b', 'a.bc', 'x-', 'x-1.2', 'ax-'].filter(matches), ['a.b', 'x-', 'x-1.2']);
  assert.partialDeepStrictEqual(consumer.mock.calls[0]!.arguments, [
    { protocol: 'classic', autoCommit: false },
  ]);

  const at = (target: string, partition = 0) => ({ topic: `_schedules.${target}`, partition });
  onRebalance.assigned([at('a'), at('b'), at('c'), at('d', 1)]);
  assert.deepEqual([served, pause.mock.callCount()], [['a', 'b', 'c'], 1]);
  onRebalance.revoked([at('a'), at('b', 1)]);
  onRebalance.lost([at('c')]);
  assert.deepEqual(served, ['b']);
});
