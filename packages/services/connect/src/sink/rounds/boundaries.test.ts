import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SourceCommit } from '../../api/round-api.ts';
import { Boundaries } from './boundaries.ts';

function create() {
  const boundaries = new Boundaries((topic) => topic !== 'other');
  boundaries.setOwnerEpoch(1);
  const apply = (ends: Record<string, number>, fields: Partial<SourceCommit> = {}, id = 'shop') =>
    boundaries.apply({
      id,
      connector: id,
      commit: {
        state: 'boundary',
        reason: '',
        timeMs: 0,
        ownerEpoch: 1,
        heldTopics: [],
        differences: [],
        ends: Object.entries(ends).map(([topic, end]) => ({ topic, partition: 0, end })),
        ...fields,
      },
    });
  const take = () => {
    const ends = boundaries.take();
    return ends && Object.fromEntries(ends.values().map(({ topic, end }) => [topic, end]));
  };
  return { boundaries, apply, take };
}

void test('merges small boundaries, and keeps those of a backlog apart', () => {
  const { apply, take } = create();
  apply({ a: 1, other: 1 });
  apply({ a: 1, b: 30_000 });
  apply({ a: 2 });
  apply({ b: 30_001 }, { state: 'partial' });
  assert.deepEqual([take(), take(), take()], [{ a: 1, b: 30_000 }, { a: 2 }, undefined]);
  apply({});
  assert.deepEqual(take(), { b: 30_001 });
});

void test('ignores the ends of offsets that do not belong together', () => {
  const { boundaries, apply, take } = create();
  apply({ a: 5 }, { state: 'unreadable' });
  assert.deepEqual([take(), boundaries.isInDoubt('a'), boundaries.isInDoubt('b')], [undefined, true, false]);
});

void test('drops the boundaries from before a takeover', () => {
  const { boundaries, apply, take } = create();
  apply({ a: 5, b: 5 });
  assert.equal(boundaries.setOwnerEpoch(2), 'restarted');
  assert.deepEqual([take(), boundaries.areAllAtBoundary], [undefined, false]);
  assert.match(boundaries.explainWait({ topic: 'a', partition: 0 })!, /has not run since/);
  apply({ a: 6 }, { ownerEpoch: 2 });
  assert.deepEqual([take(), boundaries.areAllAtBoundary], [{ a: 6, b: 5 }, true]);
});

void test('starts again when a topic was recreated', () => {
  const { apply, take } = create();
  apply({ a: 30_000, b: 5 });
  assert.equal(apply({ a: 3 }, { state: 'partial' }), 'restarted');
  assert.equal(take(), undefined);
});

void test('follows the later of two sources that have written a topic, until its offsets are deleted', () => {
  const { boundaries, apply, take } = create();
  apply({ a: 3 }, { timeMs: 2 }, 'new');
  apply({ a: 9 }, { timeMs: 1 }, 'old');
  assert.deepEqual([take(), take()], [{ a: 3 }, undefined]);
  for (const id of ['new', 'old']) boundaries.apply({ id, connector: id, commit: undefined });
  assert.equal(boundaries.findEnd({ topic: 'a', partition: 0 }), undefined);
});
