import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';

import { SimulatedClock } from '@moldau/runtime/simulated';

import type { Cluster } from '../cluster/cluster.ts';
import { type SubscriptionStateHooks, SubscriptionState } from './subscription-state.ts';
import { ByteBudget } from './fetch/byte-budget.ts';

const P = { topic: 't', partition: 0 };

function createSubscriptionState(
  clock: SimulatedClock,
  hooks: Pick<SubscriptionStateHooks, 'waitForProcessing' | 'commit' | 'onError'>,
): SubscriptionState {
  const bytes = {
    name: 'bytes',
    serialize: (value: unknown) => value,
    deserialize: (value: unknown) => value,
  };
  return new SubscriptionState({
    cluster: { clock, topics: async () => new Map(), image: { topics: new Map() } } as unknown as Cluster,
    budget: new ByteBudget(1_000),
    checkCrcs: true,
    maxDecompressedSize: 1_000,
    getSerdes: () => ({ key: bytes, value: bytes }) as never,
    onReadable: () => {},
    onChanged: () => {},
    onTopicRecreated: () => {},
    interrupt: () => {},
    ...hooks,
  });
}

test('keeps a partition that was lost and reassigned while its revocation was pending', async () => {
  let finishProcessing = (): void => {};
  const assignments = createSubscriptionState(new SimulatedClock(), {
    waitForProcessing: () => new Promise<void>((resolve) => (finishProcessing = resolve)),
    commit: async () => {},
    onError: (error) => assert.fail(String(error)),
  });
  assignments.add([P]);
  const revoked = assignments.revoke([P], 60_000);
  assignments.lost([P]);
  assignments.add([P]);
  const reassigned = assignments.get(P);
  finishProcessing();
  await revoked;
  assert.ok(reassigned !== undefined && !reassigned.closed);
  assert.equal(assignments.get(P), reassigned);
});

test('times out a hung revoked listener, skips the commit, calls the other listeners and reports the stall', async () => {
  const clock = new SimulatedClock();
  const events: string[] = [];
  const assignments = createSubscriptionState(clock, {
    waitForProcessing: async () => {},
    commit: async () => void events.push('commit'),
    onError: (error) => events.push(String(error)),
  });
  let settle = (): void => {};
  assignments.listeners.add({
    revoked: (_, deadline) => {
      deadline.addEventListener('abort', () => events.push('too late'));
      return new Promise<void>((resolve) => (settle = resolve));
    },
  });
  assignments.listeners.add({ revoked: () => void events.push('called too') });
  assignments.add([P]);
  const owned = assignments.get(P)!;
  const revoked = assignments.revoke([P], clock.monotonic() + 10_000);
  await settled();
  clock.advance(8_999);
  await settled();
  assert.deepEqual(events, []);
  assert.equal(assignments.listeners.stalled, undefined);
  clock.advance(1);
  await revoked;
  assert.deepEqual(events, ['too late', 'called too']);
  assert.equal(owned.closed, true);
  assert.match(
    assignments.listeners.stalled!,
    /`revoked` listener .* within 9000 ms, so the consumer released t-0 without a commit/,
  );
  settle();
  await settled();
  assert.equal(assignments.listeners.stalled, undefined);
});

test('reports a listener that throws, calls the others and skips the commit', async () => {
  const events: string[] = [];
  const assignments = createSubscriptionState(new SimulatedClock(), {
    waitForProcessing: async () => {},
    commit: async () => void events.push('commit'),
    onError: (error) => events.push((error as Error).message),
  });
  assignments.listeners.add({
    revoked: () => {
      throw new Error('mine');
    },
  });
  assignments.listeners.add({ revoked: async () => void events.push('called') });
  assignments.add([P]);
  await assignments.revoke([P], 60_000);
  assert.deepEqual(events, ['mine', 'called']);
});

test('stops waiting for a hung commit at the deadline', async () => {
  const clock = new SimulatedClock();
  const assignments = createSubscriptionState(clock, {
    waitForProcessing: async () => {},
    commit: () => new Promise(() => {}),
    onError: (error) => assert.fail(String(error)),
  });
  assignments.add([P]);
  const owned = assignments.get(P)!;
  const revoked = assignments.revoke([P], clock.monotonic() + 10_000);
  await settled();
  clock.advance(9_999);
  await settled();
  assert.equal(owned.closed, false);
  clock.advance(1);
  await revoked;
  assert.equal(owned.closed, true);
});
