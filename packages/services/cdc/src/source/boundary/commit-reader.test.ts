import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SourceOffset, SourceUpdate } from '@moldau/connect/toolkit';
import fc from 'fast-check';
import { createCommitReader } from './commit-reader.ts';

const POSITION = { server: 'shop' };
const FIRST = { ...POSITION, state: 'partitions' };
const SECOND = { ...FIRST, page: 1 };

const entry = (topic: string, offset: number) => [topic, 0, 0, [offset, 1, 0, 0]];
const page = (version: number, ...entries: unknown[]): SourceOffset => ({ version, pages: 2, entries });
const position = (version: number, ...recent: unknown[]): SourceOffset => ({
  moldau_obstacles: '',
  moldau_commit_ms: 1,
  moldau_versions: `0,0,0,${version},0,0`,
  moldau_partitions: JSON.stringify(recent),
});
const summarize = (update: SourceUpdate | undefined): string =>
  [update!.commit?.state, ...(update!.commit?.ends ?? []).map(({ topic, end }) => `${topic}${end}`)].join(
    ' ',
  );

test('a commit is readable once its position and all its pages have arrived, in any order', () => {
  const offsets = [
    [POSITION, position(2)],
    [FIRST, page(2, entry('a', 4))],
    [SECOND, page(2, entry('b', 6))],
  ] as const;
  for (const order of ['012', '021', '102', '120', '201', '210']) {
    const read = createCommitReader();
    read('c', FIRST, page(1, entry('a', 0)));
    read('c', SECOND, page(1, entry('b', 0)));
    assert.equal(summarize(read('c', POSITION, position(1))), 'boundary a1 b1');
    const updates = Array.from(order, (index) => offsets[Number(index)]!).map(([key, offset]) =>
      read('c', key, offset),
    );
    assert.deepEqual(
      updates.map((update) => update!.commit!.state),
      ['unreadable', 'unreadable', 'boundary'],
    );
    assert.equal(summarize(updates[2]), 'boundary a5 b7');
  }
});

test('the position overrides the pages, which are reported only once', () => {
  const read = createCommitReader();
  assert.equal(read('c', FIRST, page(1, entry('a', 0)))!.commit, undefined);
  read('c', SECOND, page(1, entry('b', 0)));
  assert.equal(summarize(read('c', POSITION, position(1, entry('a', 2)))), 'boundary a3 b1');
  assert.equal(summarize(read('c', POSITION, position(1, entry('a', 3)))), 'boundary a4');
  assert.equal(read('c', POSITION, undefined)!.commit, undefined);
  assert.equal(summarize(read('c', POSITION, position(1))), 'boundary a1 b1');
  assert.equal(summarize(read('c', SECOND, undefined)), 'unreadable a1');
});

test('any obstacle makes a commit partial, also that of a later release', () => {
  const read = createCommitReader();
  for (const [obstacles, reason] of [
    ['copy,replay', 'is copying or repairing tables'],
    ['constructor', 'is busy'],
  ]) {
    const { commit } = read('c', POSITION, { ...position(0), moldau_obstacles: obstacles })!;
    assert.deepEqual([commit!.state, commit!.reason], ['partial', reason]);
  }
});

test('keeps the sources apart, and ignores other offsets', () => {
  const read = createCommitReader();
  for (const key of [null, 'shop', { file: 'a' }, { ...POSITION, state: 'tables' }])
    assert.equal(read('c', key, position(0)), undefined);
  assert.notEqual(read('c', POSITION, position(0))!.id, read('d', POSITION, position(0))!.id);
  assert.equal(read('c', POSITION, { lsn: 1 })!.commit, undefined);
});

test('never throws for a malformed offset, and reports only valid ends', () => {
  const field = fc.constantFrom(
    ...Object.keys({ ...position(1), ...page(1), moldau_held: 0, moldau_differs: 0 }),
  );
  const value = fc.oneof(
    fc.jsonValue(),
    fc.json(),
    fc.constantFrom({ toString: 0 }, [entry('a', -2), ['a']]),
  );
  const step = fc.record({
    key: fc.constantFrom(POSITION, FIRST, SECOND),
    field,
    value,
    isInKey: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(step), (steps) => {
      const read = createCommitReader();
      for (const each of steps) {
        const valid = each.key === POSITION ? position(1) : page(1);
        const key = each.isInKey ? { ...each.key, page: each.value } : each.key;
        const { ends = [] } = read('c', key, { ...valid, [each.field]: each.value })?.commit ?? {};
        assert(ends.every(({ end }) => Number.isSafeInteger(end) && end > 0));
      }
    }),
  );
});
