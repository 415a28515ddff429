import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { TRACKED_CLIENT_IDLE_MS, TrackedClients } from './tracked-clients.ts';

describe('TrackedClients', () => {
  it('returns the same entry while it is in use', () => {
    const tracked = new TrackedClients<object>(1e6);
    const first = tracked.get('a', 0, () => ({}));
    assert.equal(
      tracked.get('a', TRACKED_CLIENT_IDLE_MS - 1, () => ({})),
      first,
    );
  });

  it('expires entries that have been idle for an hour when a new one is added', () => {
    const tracked = new TrackedClients<number>(1e6);
    tracked.get('idle', 0, () => 1);
    tracked.get('busy', 0, () => 1);
    tracked.get('busy', 1000, () => 1);
    tracked.get('new', TRACKED_CLIENT_IDLE_MS, () => 1);
    assert.equal(tracked.size, 2);
    assert.equal(
      tracked.get('busy', TRACKED_CLIENT_IDLE_MS, () => 2),
      1,
    );
    assert.equal(
      tracked.get('idle', TRACKED_CLIENT_IDLE_MS, () => 2),
      2,
    );
  });

  it('evicts the least recently used entry when full', () => {
    const tracked = new TrackedClients<number>(3 * 702);
    for (const key of ['a', 'b', 'c', 'a', 'd']) tracked.get(key, 0, () => 1);
    assert.equal(tracked.size, 3);
    assert.equal(
      tracked.get('a', 0, () => 2),
      1,
    );
    assert.equal(
      tracked.get('b', 0, () => 2),
      2,
    );
    assert.equal(tracked.size, 3);
  });

  it('keeps the rates of other principals when one cycles through client ids', () => {
    const tracked = new TrackedClients<string>(1e5);
    tracked.get('bob', 0, () => 'measured', 'bob');
    for (let client = 0; client < 1000; client++) tracked.get(`eve-${client}`, 0, () => '', 'eve');
    assert.equal(
      tracked.get('bob', 0, () => 'reset', 'bob'),
      'measured',
    );
  });

  it('counts key length towards the memory limit', () => {
    const tracked = new TrackedClients<number>(1e6);
    for (let client = 0; client < 1000; client++) tracked.get(`${client}`.padEnd(32_000), 0, () => 1);
    assert.equal(tracked.size, 15);
  });
});
