import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { hashId, type Schedule, ScheduleStore } from './schedule-store.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test('behaves as a map of schedules that is sorted by due time and offset', () => {
  const change = fc.record({
    id: fc.nat(150),
    dueMs: fc.option(fc.nat(20), { freq: 3 }),
    size: fc.nat(20),
    horizonMs: fc.nat(1000),
  });
  fc.assert(
    fc.property(fc.array(change, { maxLength: 300, size: 'max' }), (changes) => {
      const store = new ScheduleStore();
      const model = new Map<number, Schedule>();
      for (const [offset, { id, dueMs, size, horizonMs }] of changes.entries()) {
        const entry = store.find(bytes(`${id}`));
        assert.deepEqual(entry === undefined ? undefined : store.view(entry), model.get(id));
        if (entry !== undefined) assert(store.mayContain(hashId(bytes(`${id}`))));
        if (entry !== undefined) store.remove(entry);
        model.delete(id);
        if (dueMs !== null) {
          const content = { value: bytes('v'.repeat(size)), headers: bytes('h'.repeat(size % 3)) };
          model.set(id, {
            dueMs,
            offset,
            id: bytes(`${id}`),
            ...content,
            headerCount: size,
            isStub: size > 15,
          });
          store.add(model.get(id)!);
        }
        if (horizonMs > 25) continue;
        store.retain({ dueMs: horizonMs, offset: 0 });
        for (const [key, schedule] of model) if (schedule.dueMs >= horizonMs) model.delete(key);
        assert.equal(store.usedBytes, store.liveBytes);
      }
      const sorted = [...model.values()].sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset);
      assert.equal(store.size, model.size);
      assert.deepEqual(
        store.sample(),
        sorted.map(({ dueMs, offset }) => ({ dueMs, offset })),
      );
      // The second pass shows that the first has left the heap intact.
      for (let pass = 0; pass < 2; pass++)
        assert.deepEqual(
          Array.from(store.inOrder(), (entry) => store.view(entry)),
          sorted,
        );
      for (const entry of store.all()) store.remove(entry);
      assert.deepEqual([store.liveBytes, store.first(), store.mayContain(1)], [0, undefined, false]);
    }),
    { numRuns: 30 },
  );
});

test('the hash spreads similar ids', () => {
  const slots = new Set(Array.from({ length: 1000 }, (_, index) => hashId(bytes(`id-${index}`)) & 0xffff));
  assert(slots.size > 500, String(slots.size));
  assert.equal(hashId(bytes('xaby'), 1, 2), hashId(bytes('ab')));
});
