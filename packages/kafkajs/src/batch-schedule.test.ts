import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { BatchSchedule } from './batch-schedule.ts';
import type { BatchWork } from './batch-work.ts';

/**
 * Creates a scheduler with named batches that the test finishes manually. Starts and drops are recorded in
 * `events`.
 */
function scheduled(slots: number): {
  schedule: BatchSchedule;
  said: string[];
  paused: Set<string>;
  work: (name: string) => BatchWork;
  end: (name: string) => Promise<void>;
} {
  const said: string[] = [];
  const paused = new Set<string>();
  const ends = new Map<string, () => void>();
  const nameOf = (work: BatchWork): string => (work as unknown as { name: string }).name;
  const schedule = new BatchSchedule(slots, {
    process: (work) => {
      said.push(`begin ${nameOf(work)}`);
      return new Promise((resolve) => ends.set(nameOf(work), resolve));
    },
    isPaused: (work) => paused.has(nameOf(work)),
    dropped: (work) => said.push(`dropped ${nameOf(work)}`),
  });
  return {
    schedule,
    said,
    paused,
    work: (name) => {
      const taken = { partition: { topic: name[0], partition: 0 } };
      return { name, fetched: taken, stale: false, revoking: false } as unknown as BatchWork;
    },
    end: async (name) => {
      ends.get(name)!();
      await new Promise((resolve) => setImmediate(resolve));
    },
  };
}

describe('BatchSchedule', () => {
  it('runs at most as many batches as there are slots, in order', async () => {
    const { schedule, said, work, end } = scheduled(1);
    for (const name of ['a', 'b', 'c']) schedule.add(work(name));
    await end('a');
    await end('b');
    assert.deepEqual(said, ['begin a', 'begin b', 'begin c']);
  });

  it('never runs two batches of one partition concurrently, but runs other partitions', async () => {
    const { schedule, said, work, end } = scheduled(2);
    for (const name of ['a', 'a again', 'b', 'c']) schedule.add(work(name));
    await end('b');
    assert.deepEqual(said.splice(0), ['begin a', 'begin b', 'begin c']);
    await end('a');
    assert.deepEqual(said, ['begin a again']);
  });

  it('does not use a slot for a paused batch', () => {
    const { schedule, said, paused, work } = scheduled(1);
    paused.add('a');
    schedule.add(work('a'));
    schedule.add(work('b'));
    schedule.resumed();
    assert.deepEqual(said, ['begin b']);
  });

  it('starts only the batches that are no longer paused', () => {
    const { schedule, said, paused, work } = scheduled(2);
    paused.add('a').add('b');
    schedule.add(work('a'));
    schedule.add(work('b'));
    paused.delete('b');
    schedule.resumed();
    assert.deepEqual(said, ['begin b']);
  });

  it('reports a free slot only when no batch is waiting', async () => {
    const { schedule, work, end } = scheduled(1);
    let room = false;
    schedule.add(work('a'));
    schedule.add(work('b'));
    void schedule.room().then(() => (room = true));
    await end('a');
    assert.equal(room, false);
    await end('b');
    assert.equal(room, true);
  });

  it('drops waiting batches but not running ones', async () => {
    const { schedule, said, paused, work, end } = scheduled(1);
    paused.add('c');
    for (const name of ['a', 'b', 'c']) schedule.add(work(name));
    schedule.addLater(work('d'), 60_000);
    schedule.drop(() => true);
    await end('a');
    assert.deepEqual(said, ['begin a', 'dropped b', 'dropped c', 'dropped d']);
  });

  it('does not start stale batches, or any batch after stop', async () => {
    const { schedule, said, work, end } = scheduled(1);
    schedule.add(work('a'));
    const stale = work('b');
    schedule.add(stale);
    stale.stale = true;
    await end('a');
    schedule.stop();
    schedule.add(work('c'));
    assert.deepEqual(said, ['begin a', 'dropped b', 'dropped c']);
  });
});
