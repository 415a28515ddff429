import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { type ObjectStore, ObjectStoreError, type ObjectStoreErrorCode } from '../object-store.ts';
import { SimulatedObjectStore } from './simulated-object-store.ts';
import { SimulatedScheduler } from './simulated-scheduler.ts';

const SEEDS = Array.from({ length: 100 }, (_, seed) => seed);

describe('a healthy store', () => {
  it('returns a stored object in full or by range', async () => {
    const store = new SimulatedObjectStore();
    await store.put('a/1', [Buffer.from('abc'), Buffer.from('def')]);
    assert.equal(await readText(store, 'a/1'), 'abcdef');
    assert.equal(await readText(store, 'a/1', { start: 2, length: 2 }), 'cd');
    assert.equal(await readText(store, 'a/1', { start: 4, length: 10 }), 'ef');
    assert.equal(await readText(store, 'a/1', { start: 6, length: 10 }), '');
    await assertStoreError(store.get('a/2'), 'NOT_FOUND');
  });

  it('returns a copy that the reader may modify', async () => {
    const store = new SimulatedObjectStore();
    await store.put('a', [Buffer.from('abc')]);
    (await store.get('a')).fill(0);
    (await store.get('a', { start: 0, length: 3 })).fill(0);
    assert.equal(await readText(store, 'a'), 'abc');
  });

  it('lists keys in order, 1,000 per request', async () => {
    const store = new SimulatedObjectStore();
    const keys = Array.from({ length: 1500 }, (_, index) => `p/${String(index).padStart(4, '0')}`);
    await Promise.all([...keys, 'o', 'q'].map((key) => store.put(key, [Buffer.from(key)])));
    const first = await store.list('p/');
    assert.deepEqual(first[0], { key: 'p/0000', bytes: 6 });
    const rest = await store.list('p/', first.at(-1)!.key);
    assert.deepEqual(
      [...first, ...rest].map(({ key }) => key),
      keys,
    );
    assert.equal(first.length, 1000);
  });

  it('deletes objects and ignores missing keys', async () => {
    const store = new SimulatedObjectStore();
    await store.put('a', [Buffer.from('a')]);
    await store.put('b', [Buffer.from('b')]);
    await store.remove(['a', 'c']);
    assert.deepEqual([...store.objects.keys()], ['b']);
  });

  it('rejects a conditional put for an existing key', async () => {
    const store = new SimulatedObjectStore();
    await store.put('a', [Buffer.from('one')], { ifAbsent: true });
    await assertStoreError(store.put('a', [Buffer.from('two')], { ifAbsent: true }), 'EXISTS');
    assert.equal(await readText(store, 'a'), 'one');
  });

  it('rejects keys that are not valid in every object store', () => {
    const store = new SimulatedObjectStore();
    for (const key of ['', '/a', 'a/', 'a//b', 'a\n', '\ud800', '..', 'a/../b', './a', 'a'.repeat(901)]) {
      assert.throws(() => store.put(key, []), /not a valid object key/, key);
    }
    assert.doesNotThrow(() => store.put('a/.b/..c/d.e-f_G', []));
  });
});

describe('a failed request', () => {
  it('has no effect, an immediate effect or a late effect, depending on the fault', async () => {
    for (const [code, existsImmediately, existsLater] of [
      ['FAILED', false, false],
      ['LOST', true, true],
      ['LATE', false, true],
      ['NON_RETRIABLE', false, false],
    ] as const) {
      const { scheduler, store } = createFixture(1);
      store.faults.fail({ operation: 'put', path: 'a', code });
      const writing = store.put('a', [Buffer.from('a')]);
      await scheduler.run(
        assertStoreError(writing, code === 'NON_RETRIABLE' ? 'NON_RETRIABLE' : 'UNAVAILABLE'),
      );
      assert.equal(store.objects.has('a'), existsImmediately, code);
      await scheduler.runUntilIdle();
      assert.equal(store.objects.has('a'), existsLater, code);
    }
  });

  it('stores the original bytes even if the caller reuses the buffer', async () => {
    const { scheduler, store } = createFixture(1);
    store.faults.fail({ operation: 'put', code: 'LATE' });
    const body = Buffer.from('abc');
    await scheduler.run(assertStoreError(store.put('a', [body]), 'UNAVAILABLE'));
    body.fill(0);
    await scheduler.runUntilIdle();
    assert.equal(Buffer.from(store.objects.get('a')!).toString(), 'abc');
  });

  it('may delete only some of the objects', async () => {
    const remainingKeys = new Set<string>();
    for (const seed of SEEDS) {
      const { scheduler, store } = createFixture(seed);
      await scheduler.run(Promise.all(['a', 'b'].map((key) => store.put(key, []))));
      store.faults.fail({ operation: 'remove', code: 'LOST' });
      await scheduler.run(assertStoreError(store.remove(['a', 'b']), 'UNAVAILABLE'));
      remainingKeys.add([...store.objects.keys()].sort().join(''));
    }
    assert.deepEqual([...remainingKeys].sort(), ['', 'a', 'ab', 'b']);
  });

  it('occurs at the given rate, with all three ambiguous outcomes', async () => {
    const { scheduler, store } = createFixture(3);
    store.faults.setRates({ put: 0.5 });
    const writes = Array.from({ length: 200 }, (_, index) => store.put(`k${index}`, []));
    const outcomes = await scheduler.run(Promise.allSettled(writes));
    const failed = outcomes.filter(({ status }) => status === 'rejected').length;
    const storedCount = store.objects.size;
    assert.ok(failed > 60 && failed < 140, `${failed} failed`);
    assert.ok(storedCount > 200 - failed, 'some failed writes must have taken effect');
    await scheduler.runUntilIdle();
    assert.ok(
      store.objects.size > storedCount && store.objects.size < 200,
      'some failed writes must take effect late, and some never',
    );
  });

  it('is the result of every request while the store is unavailable', async () => {
    const { scheduler, store } = createFixture(1);
    store.setAvailable(false);
    await scheduler.run(assertStoreError(store.list(''), 'UNAVAILABLE'));
    await scheduler.run(assertStoreError(store.get('a'), 'UNAVAILABLE'));
    store.setAvailable(true);
    await scheduler.run(assertStoreError(store.get('a'), 'NOT_FOUND'));
  });
});

describe('a caller bug aborts the run', () => {
  it('when a key is reused for different bytes, even after deletion', async () => {
    for (const removed of [false, true]) {
      const { scheduler, store } = createFixture(1);
      await scheduler.run(store.put('a', [Buffer.from('one')]));
      await scheduler.run(store.put('a', [Buffer.from('o'), Buffer.from('ne')]));
      if (removed) {
        await scheduler.run(store.remove(['a']));
      }
      void store.put('a', [Buffer.from('two')]).catch(() => 'swallowed');
      await assert.rejects(scheduler.runUntilIdle(), /a was written again with different bytes/);
    }
  });

  it('when the bytes change during a write', async () => {
    const { scheduler, store } = createFixture(1);
    const body = Buffer.from('one');
    void store.put('a', [body]);
    body.fill(0);
    await assert.rejects(scheduler.runUntilIdle(), /the bytes of a changed/);
  });
});

describe('a killed process', () => {
  it('receives no responses, but its earlier requests take effect', async () => {
    const { scheduler, store } = createFixture(1);
    const process = store.forProcess();
    const settled: string[] = [];
    void process.put('a', []).finally(() => settled.push('put'));
    process.kill();
    void process.put('b', []).finally(() => settled.push('put'));
    await scheduler.runUntilIdle();
    assert.deepEqual([settled, [...store.objects.keys()]], [[], ['a']]);
  });
});

it('is deterministic for a given seed and varies between seeds', async () => {
  const run = async (seed: number): Promise<string> => {
    const { scheduler, store } = createFixture(seed);
    store.faults.setRates({ put: 0.3 });
    const order: string[] = [];
    await scheduler.run(
      Promise.allSettled(
        Array.from({ length: 20 }, (_, index) =>
          store.put(`k${index}`, []).finally(() => order.push(`${index}@${scheduler.clock.monotonic()}`)),
        ),
      ),
    );
    return order.join(' ');
  };
  assert.equal(await run(5), await run(5));
  assert.notEqual(await run(5), await run(6));
});

function createFixture(seed: number): { scheduler: SimulatedScheduler; store: SimulatedObjectStore } {
  const scheduler = SimulatedScheduler.fromSeed(seed);
  return { scheduler, store: new SimulatedObjectStore({ scheduler }) };
}

async function readText(
  store: ObjectStore,
  key: string,
  range?: { start: number; length: number },
): Promise<string> {
  return Buffer.from(await store.get(key, range)).toString();
}

function assertStoreError(work: Promise<unknown>, code: ObjectStoreErrorCode): Promise<void> {
  return assert.rejects(work, (error) => error instanceof ObjectStoreError && error.code === code);
}
