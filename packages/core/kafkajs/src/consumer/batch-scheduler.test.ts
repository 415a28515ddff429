import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { SimulatedClock } from '@moldau/runtime/simulated';
import { BatchScheduler } from './batch-scheduler.ts';
import type { BatchTask } from './batch-task.ts';

/**
 * Creates a scheduler with named batches that the test finishes manually. Starts and drops are recorded in
 * `events`.
 */
function createFixture(slots: number): {
  scheduler: BatchScheduler;
  events: string[];
  paused: Set<string>;
  work: (name: string) => BatchTask;
  end: (name: string) => Promise<void>;
} {
  const events: string[] = [];
  const paused = new Set<string>();
  const ends = new Map<string, () => void>();
  const getName = (work: BatchTask): string => (work as unknown as { name: string }).name;
  const scheduler = new BatchScheduler(slots, {
    clock: new SimulatedClock(),
    process: (work) => {
      events.push(`begin ${getName(work)}`);
      return new Promise((resolve) => ends.set(getName(work), resolve));
    },
    isPaused: (work) => paused.has(getName(work)),
    onDropped: (work) => events.push(`dropped ${getName(work)}`),
  });
  return {
    scheduler,
    events,
    paused,
    work: (name) => {
      const taken = { partition: { topic: name[0], partition: 0 } };
      return { name, fetched: taken, stale: false, revoking: false } as unknown as BatchTask;
    },
    end: async (name) => {
      ends.get(name)!();
      await new Promise((resolve) => setImmediate(resolve));
    },
  };
}

describe('BatchScheduler', () => {
  it('runs at most as many batches as there are slots, in order', async () => {
    const { scheduler, events, work, end } = createFixture(1);
    for (const name of ['a', 'b', 'c']) scheduler.add(work(name));
    await end('a');
    await end('b');
    assert.deepEqual(events, ['begin a', 'begin b', 'begin c']);
  });

  it('never runs two batches of one partition concurrently, but runs other partitions', async () => {
    const { scheduler, events, work, end } = createFixture(2);
    for (const name of ['a', 'a again', 'b', 'c']) scheduler.add(work(name));
    await end('b');
    assert.deepEqual(events.splice(0), ['begin a', 'begin b', 'begin c']);
    await end('a');
    assert.deepEqual(events, ['begin a again']);
  });

  it('does not use a slot for a paused batch', () => {
    const { scheduler, events, paused, work } = createFixture(1);
    paused.add('a');
    scheduler.add(work('a'));
    scheduler.add(work('b'));
    scheduler.resumed();
    assert.deepEqual(events, ['begin b']);
  });

  it('starts only the batches that are no longer paused', () => {
    const { scheduler, events, paused, work } = createFixture(2);
    paused.add('a').add('b');
    scheduler.add(work('a'));
    scheduler.add(work('b'));
    paused.delete('b');
    scheduler.resumed();
    assert.deepEqual(events, ['begin b']);
  });

  it('reports a free slot only when no batch is waiting', async () => {
    const { scheduler, work, end } = createFixture(1);
    let slotFree = false;
    scheduler.add(work('a'));
    scheduler.add(work('b'));
    void scheduler.waitForSlot().then(() => (slotFree = true));
    await end('a');
    assert.equal(slotFree, false);
    await end('b');
    assert.equal(slotFree, true);
  });

  it('drops waiting batches but not running ones', async () => {
    const { scheduler, events, paused, work, end } = createFixture(1);
    paused.add('c');
    for (const name of ['a', 'b', 'c']) scheduler.add(work(name));
    scheduler.addLater(work('d'), 60_000);
    scheduler.drop(() => true);
    await end('a');
    assert.deepEqual(events, ['begin a', 'dropped b', 'dropped c', 'dropped d']);
  });

  it('does not start stale batches, or any batch after stop', async () => {
    const { scheduler, events, work, end } = createFixture(1);
    scheduler.add(work('a'));
    const stale = work('b');
    scheduler.add(stale);
    stale.stale = true;
    await end('a');
    scheduler.stop();
    scheduler.add(work('c'));
    assert.deepEqual(events, ['begin a', 'dropped b', 'dropped c']);
  });
});
