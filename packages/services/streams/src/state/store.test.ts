import assert from 'node:assert/strict';
import { it } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import fc from 'fast-check';
import type { Entry } from '@moldau/store-format/changelog';
import { AFTER_ALL } from '@moldau/store-format/encoding';
import { applyChangelogRecord, toChangelogRecords } from './changelog.ts';
import { StateDatabase } from './state-database.ts';
import { type SealedChanges, Store } from './store.ts';

const NO_UNDO = { remember() {} };
const sorted = (rows: ReadonlyMap<string, Entry>) => [...rows].sort(([a], [b]) => (a < b ? -1 : 1));

it('behaves like two maps, for any order of writes, commits, flushes and crashes', () => {
  using _ = overrideLimits(({ name, usual }) => (name === 'streams.cached-deletions' ? 1 : usual));
  const kinds = [
    'put',
    'put',
    'put',
    'delete',
    'delete',
    'seal',
    'commit',
    'rollBack',
    'flush',
    'evict',
    'crash',
  ] as const;
  const steps = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(7)), { maxLength: 80, size: 'max' });
  fc.assert(
    fc.property(steps, (list) => {
      const database = new StateDatabase();
      let store = new Store(database, 'test/0');
      let [current, committed] = [new Map<string, Entry>(), new Map<string, Entry>()];
      let sealed: { changes: SealedChanges | undefined; rows: Map<string, Entry> } | undefined;
      const changelog: { key: string; value: string | null }[] = [];
      for (const [timestamp, [kind, number]] of list.entries()) {
        const key = `k${number}`;
        const entry = { value: number % 2 === 0 ? timestamp : `"${timestamp}"`, timestamp };
        if (kind === 'put') store.put(key, current.set(key, entry).get(key), NO_UNDO);
        else if (kind === 'delete') store.put(key, void current.delete(key), NO_UNDO);
        else if (kind === 'seal') sealed ??= { changes: store.seal(), rows: new Map(current) };
        else if (kind === 'flush') store.flush();
        else if (kind === 'evict') store.evict();
        else if (kind === 'commit') {
          if (sealed?.changes !== undefined) {
            store.commit(sealed.changes);
            changelog.push(...toChangelogRecords(sealed.changes, 0));
            store.position = { topicId: 'id', offsets: { 0: changelog.length } };
          }
          [committed, sealed] = [sealed?.rows ?? committed, undefined];
        } else {
          [current, sealed] = [new Map(committed), undefined];
          store.rollBack();
          if (kind === 'rollBack') continue;
          store = new Store(database, 'test/0', database.listStores()[0]);
          for (const record of changelog.slice(store.position.offsets[0] ?? 0))
            applyChangelogRecord(store, record.key, record.value);
        }
        assert(store.isConsistent);
        assert.deepEqual(store.getCommitted(key), committed.get(key));
        assert.deepEqual(store.scan('', AFTER_ALL, 3), sorted(current).slice(0, 3));
        assert.deepEqual(store.scan('', AFTER_ALL, 99, 'committed'), sorted(committed));
      }
    }),
    { numRuns: 300 },
  );
});

it('scans more rows than one page or one chunk of keys', () => {
  const store = new Store(new StateDatabase(), 'test/0');
  const keys = Array.from({ length: 6000 }, (_, index) => String(index).padStart(4, '0'));
  const entry = { value: 1, timestamp: 1 };
  for (const key of keys.filter((_, index) => index % 2 === 0)) store.restore(key, entry);
  while (store.flush());
  store.evict();
  for (const key of keys.filter((_, index) => index % 2 === 1).reverse()) store.put(key, entry, NO_UNDO);
  assert.deepEqual(
    store.scan('0100', AFTER_ALL, Infinity).map(([key]) => key),
    keys.slice(100),
  );
});

it('prefetches few entries if they are large, and still reaches every key', () => {
  const store = new Store(new StateDatabase(), 'test/0');
  const keys = Array.from({ length: 40 }, (_, index) => String(index).padStart(2, '0'));
  for (const key of keys) store.restore(key, { value: 'x'.repeat(1_000_000), timestamp: 1 });
  while (store.flush());
  store.evict();
  for (const key of keys.slice(0, 5)) store.put(key, undefined, NO_UNDO);
  const found: string[] = [];
  for (let ahead; (ahead = store.prefetch(`${found.at(-1) ?? ''}\u0001`, AFTER_ALL, 128)).length > 0;) {
    assert(store.bytes < 2_000_000, `the cache has ${store.bytes} bytes`);
    found.push(...ahead);
    store.evict();
  }
  assert.deepEqual(found, keys.slice(5));
});

it('frees the memory of deleted entries before the cache is full', () => {
  const store = new Store(new StateDatabase(), 'test/0');
  const keyOf = (index: number): string => String(index).padStart(5, '0');
  for (let index = 0; index < 10_000; index++) {
    store.put(keyOf(index), { value: 1, timestamp: 1 }, NO_UNDO);
    if (index >= 2) store.put(keyOf(index - 2), undefined, NO_UNDO);
    if (index % 100 === 0) store.commit(store.seal()!);
    if (index % 3000 === 0) store.flush();
    if (index % 700 === 0) assert.equal(store.scan('', AFTER_ALL, 9).at(-1)![0], keyOf(index));
    assert(store.bytes < 300_000, `the cache has ${store.bytes} bytes`);
  }
  assert.deepEqual(store.prefetch('', AFTER_ALL, 9), ['09998', '09999']);
});

it('does not accept a changelog whose header has another format', () => {
  const writer = new Store(new StateDatabase(), 'test/0');
  writer.put('key', { value: 1, timestamp: 0 }, NO_UNDO);
  const [entry, header] = toChangelogRecords(writer.seal()!, 0);
  const { format, ...fields } = JSON.parse(header!.value!) as { format: number };
  const isAccepted = (marks: object): boolean => {
    const store = new Store(new StateDatabase(), 'test/0');
    applyChangelogRecord(store, entry!.key, entry!.value);
    applyChangelogRecord(store, header!.key, JSON.stringify({ ...fields, ...marks }));
    return store.isConsistent;
  };
  assert.equal(isAccepted({ format }), true);
  for (const marks of [{}, { arrayOrder: 'elements' }, { format: format + 1 }])
    assert.equal(isAccepted(marks), false);
});
