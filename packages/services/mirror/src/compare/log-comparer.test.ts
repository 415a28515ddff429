import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Mutex } from '@moldau/primitives';
import { buildBatch, buildEndTransactionBatch, setBatchBaseOffset } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import fc from 'fast-check';
import type { ReadLog } from '../site/site.ts';
import { KeyComparison } from './key-comparison.ts';
import { LogComparer } from './log-comparer.ts';

/** A record, or with `marker` the end of a transaction. Producer 0 is not transactional. */
interface Entry {
  readonly offset: number;
  readonly producer: number;
  readonly key: string;
  readonly isTombstone: boolean;
  readonly marker: 'commit' | 'abort' | undefined;
  readonly timestamp: number;
}

const entries = fc.array(
  fc.record({
    producer: fc.nat(2),
    key: fc.constantFrom('a', 'b', 'c'),
    isTombstone: fc.constantFrom(false, false, true),
    marker: fc.constantFrom(undefined, undefined, undefined, 'commit' as const, 'abort' as const),
  }),
  { maxLength: 8 },
);

function extend(
  log: readonly Entry[],
  added: readonly Omit<Entry, 'offset' | 'timestamp'>[],
  timestamp: number,
): Entry[] {
  const next = added.map((entry, index) => ({
    ...entry,
    offset: log.length + index,
    timestamp,
    marker: entry.producer === 0 ? undefined : entry.marker,
  }));
  return [...log, ...next];
}

function findOutcome(log: readonly Entry[], { offset, producer }: Entry): Entry['marker'] {
  if (producer === 0) return 'commit';
  return log.find((each) => each.offset > offset && each.producer === producer && each.marker)?.marker;
}

/** Compacts the offsets before `upTo` and the last stable offset. Tombstones and markers stay. */
function compact(log: readonly Entry[], upTo: number): Entry[] {
  const records = log.filter(({ marker }) => marker === undefined);
  const end = Math.min(upTo, records.find((each) => findOutcome(log, each) === undefined)?.offset ?? upTo);
  const committed = records.filter((each) => each.offset < end && findOutcome(log, each) === 'commit');
  const latest = new Set(new Map(committed.map((each) => [each.key, each])).values());
  return log.filter((each) => each.offset >= end || each.marker !== undefined || latest.has(each));
}

/** The table that a `read_committed` consumer builds. */
function readTable(log: readonly Entry[]): Map<string, string> {
  const table = new Map<string, string>();
  for (const each of log) {
    if (each.marker !== undefined || findOutcome(log, each) !== 'commit') continue;
    if (each.isTombstone) table.delete(each.key);
    else table.set(each.key, `${each.offset} ${each.timestamp}`);
  }
  return table;
}

function toBatch({ offset, producer: producerId, key, isTombstone, marker, timestamp }: Entry): Uint8Array {
  const producer = { producerId, producerEpoch: 0 };
  const bytes =
    marker === undefined
      ? buildBatch({
          ...(producerId > 0 && { ...producer, baseSequence: 0, transactional: true }),
          records: [{ key: Buffer.from(key), value: isTombstone ? null : Buffer.from('v'), timestamp }],
        })
      : buildEndTransactionBatch({ ...producer, coordinatorEpoch: 0, type: marker, timestamp });
  setBatchBaseOffset(bytes, 0, offset);
  return bytes;
}

const toReader =
  (log: readonly Entry[], endOffset: number): ReadLog =>
  async (from, maxBytes) => ({
    batches: log
      .filter(({ offset }) => offset >= from)
      .slice(0, maxBytes === 1 ? 1 : 3)
      .map(toBatch),
    endOffset,
  });

const compare = (target: ReadLog, source: ReadLog, end: number, tombstonesSinceMs = 0) =>
  new LogComparer(new SimulatedClock(), 100).compare({ target, source, start: 0, end, tombstonesSinceMs });

test('finds no difference between a log and its prefix, whatever each has compacted', () =>
  fc.assert(
    fc.asyncProperty(entries, entries, fc.nat(8), fc.nat(16), async (first, later, targetTo, sourceTo) => {
      const target = extend([], first, 1);
      const source = extend(target, later, 2);
      const { difference } = await compare(
        toReader(compact(target, targetTo), target.length),
        toReader(compact(source, sourceTo), source.length),
        target.length,
      );
      assert.equal(difference, undefined);
    }),
    { numRuns: 500 },
  ));

test('accepts a restored source only if the copy ends up with the same table', () =>
  fc.assert(
    fc.asyncProperty(
      entries,
      entries,
      entries,
      fc.nat(16),
      fc.nat(24),
      async (backup, lost, rewritten, targetTo, sourceTo) => {
        const target = extend(extend([], backup, 1), lost.slice(0, 3), 2);
        const source = extend(extend([], backup, 1), rewritten, 3);
        fc.pre(source.length >= target.length);
        const { difference } = await compare(
          toReader(compact(target, targetTo), target.length),
          toReader(compact(source, sourceTo), source.length),
          target.length,
        );
        if (difference === undefined)
          assert.deepEqual(readTable([...target, ...source.slice(target.length)]), readTable(source));
      },
    ),
    { numRuns: 1000 },
  ));

test('distinguishes a tombstone that the source has lost from one that it has removed', async () => {
  const write = (key: string, isTombstone = false) => ({ producer: 0, key, isTombstone, marker: undefined });
  const target = extend([], [write('a'), write('b'), write('a', true)], 1);
  const findKind = async (source: readonly Entry[]) =>
    (await compare(toReader(target, 3), toReader(source, 3), 3)).difference?.kind;
  assert.deepEqual(
    [await findKind(target.slice(0, 2)), await findKind(target.slice(1, 2))],
    ['only-in-source', undefined],
  );
});

test('finds a transaction that ended differently after the restore', async () => {
  const write = (producer: number, marker?: Entry['marker']) => ({
    producer,
    key: 'a',
    isTombstone: false,
    marker,
  });
  const backup = extend([], [write(1)], 1);
  const target = extend(backup, [write(1, 'abort')], 2);
  const source = compact(extend(backup, [write(2), write(1, 'commit'), write(2, 'abort')], 3), 4);
  assert.deepEqual((await compare(toReader(target, 2), toReader(source, 4), 2)).difference, {
    kind: 'only-in-source',
    offset: 0,
  });
});

const readOne = (offsets: readonly number[], lastOffset: number, timestamp: number): ReadLog => {
  const records = offsets.map((offset) => ({
    offset,
    timestamp,
    key: Buffer.from(`${offset}`),
    value: Buffer.from('v'),
  }));
  const batches = [buildBatch({ baseOffset: 0, lastOffset, records })];
  return async (offset) => ({ batches: offset > lastOffset ? [] : batches, endOffset: lastOffset + 1 });
};

test('compares the records of a batch that compaction has rewritten', async () => {
  const target = readOne([0, 1, 2], 2, 1);
  assert.equal((await compare(target, readOne([1], 2, 1), 3)).commonEnd, 3);
  assert.deepEqual((await compare(target, readOne([1], 2, 2), 3)).difference, {
    kind: 'other-batch',
    offset: 0,
  });
});

test('gives up instead of holding any number of keys in memory', async () => {
  const offsets = Array.from({ length: 101 }, (_, index) => index);
  const end = offsets.length;
  const { difference } = await compare(readOne(offsets, end - 1, 1), toReader([], end), end);
  assert.deepEqual(difference, { kind: 'too-many-keys', offset: 0 });
});

test('compares all keys if a restored source can have written and removed a tombstone', async () => {
  const write = (key: string) => ({ producer: 0, key, isTombstone: false, marker: undefined });
  const log = extend([], ['a', 'b', 'c', 'c'].map(write), 1);
  const compareWith = (source: readonly Entry[]) =>
    new LogComparer(new SimulatedClock()).compare({
      target: toReader(log.slice(0, 3), 3),
      source: toReader(source, 4),
      start: 0,
      end: 3,
      tombstonesSinceMs: 0,
      mayLackTombstones: true,
    });
  assert.equal((await compareWith(compact(log, 4))).hasAllTombstones, true);
  assert.deepEqual((await compareWith(compact(log, 4).slice(1))).difference, {
    kind: 'only-in-target',
    offset: 0,
  });
});

test('takes the lock only for a batch that decompresses to many bytes', async (context) => {
  const acquire = context.mock.method(Mutex.prototype, 'acquire');
  for (const [bytes, locks] of [
    [1024, 0],
    [5 * 1024 * 1024, 1],
  ] as const) {
    const records = [{ timestamp: 1, key: Buffer.from('k'), value: Buffer.alloc(bytes) }];
    const batches = [buildBatch({ baseOffset: 0, lastOffset: 1, codec: 'gzip', records })];
    const read: ReadLog = async () => ({ batches, endOffset: 2 });
    await compare(read, read, 2);
    assert.equal(acquire.mock.callCount(), locks);
  }
});

test('does not check every key again for each small response of the source', async (context) => {
  const settle = context.mock.method(KeyComparison.prototype, 'forgetIfEqual');
  const offsets = Array.from({ length: 50 }, (_, index) => index);
  const other = { producer: 0, key: 'x', isTombstone: false, marker: undefined };
  const others = Array.from({ length: 350 }, () => other);
  const later = extend([], others, 2).slice(50);
  const { difference } = await compare(readOne(offsets, 49, 1), toReader(later, 350), 50);
  assert.equal(difference?.kind, 'only-in-target');
  assert(settle.mock.callCount() < 10 * offsets.length);
});

test('finds a lost tombstone that the copy has already removed, if it can be old enough', async () => {
  const write = (key: string) => ({ producer: 0, key, isTombstone: false, marker: undefined });
  for (const [others, tombstonesSinceMs, kind] of [
    [1, 3, 'only-in-source'],
    [60, 3, 'too-many-keys'],
    [60, 0, undefined],
  ] as const) {
    const backup = extend(
      [],
      ['a', ...Array.from({ length: others }, (_, index) => `${index}`)].map(write),
      1,
    );
    const lost = extend(backup, [{ ...write('a'), isTombstone: true }, write('x')], 2);
    const source = compact(extend(backup, ['x', 'x', 'x'].map(write), 3), Infinity);
    const target = lost.filter(({ key }) => key !== 'a');
    const { difference } = await compare(
      toReader(target, lost.length),
      toReader(source, lost.length + 1),
      lost.length,
      tombstonesSinceMs,
    );
    assert.equal(difference?.kind, kind);
  }
});
