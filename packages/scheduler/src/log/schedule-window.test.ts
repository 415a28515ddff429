import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch, openBatch } from '@moldau/protocol/records';
import { encodeSchedule } from '@moldau/protocol/records/schedule';
import fc from 'fast-check';
import { ScheduleCounter } from './schedule-counter.ts';
import { hashId } from './schedule-store.ts';
import { NO_FLOOR, ScheduleWindow } from './schedule-window.ts';

/** An id with its due time, or with null for a cancellation. */
type Change = readonly [id: number, atMs: number | null];

function replay(
  changes: readonly Change[],
  window: ScheduleWindow,
  counter?: ScheduleCounter,
): ScheduleWindow {
  const records = changes.map(([id, atMs]) => ({
    key: Buffer.from(String(id)),
    ...(atMs === null
      ? { value: null }
      : encodeSchedule({ due: { atMs }, key: null, value: null, headers: [] })),
  }));
  for (const record = openBatch(buildBatch({ records }), 0); record.next();) {
    const kind = window.apply(record);
    counter?.apply(record, record.readKey(hashId), kind);
  }
  return window;
}

test('windows of any size together hold the last version of each schedule, in the order of delivery', () => {
  const change = fc.tuple(fc.nat(30), fc.option(fc.nat(20), { freq: 4 }));
  fc.assert(
    fc.property(
      fc.array(change, { minLength: 1, maxLength: 60, size: 'max' }),
      fc.integer({ min: 1, max: 5000 }),
      (changes, maxBytes) => {
        const expected = changes
          .filter(
            ([id, atMs], index) =>
              atMs !== null && changes.findLastIndex(([other]) => other === id) === index,
          )
          .toSorted((a, b) => a[1]! - b[1]!);
        const window = replay(changes, new ScheduleWindow(NO_FLOOR, () => maxBytes));
        const delivered: Change[] = [];
        for (let passes = 0; ; passes++) {
          assert.ok(window.size <= 1 || window.bytes <= maxBytes * 1.25 + 4096);
          for (const schedule of window.findDue(Infinity, Infinity)) {
            delivered.push([Number(String(schedule.id)), schedule.dueMs]);
            window.remove(schedule);
          }
          if (window.isComplete) break;
          assert.ok(passes < changes.length, 'each pass moves the horizon');
          window.extend(
            replay(
              changes,
              new ScheduleWindow({ point: window.horizon, endOffset: Infinity }, () => maxBytes),
            ),
          );
        }
        assert.deepEqual(delivered, expected);
      },
    ),
  );
});

test('the counter estimates more schedules than it can track, without the replaced and the canceled', () => {
  const ids = [...Array(40_000).keys()];
  const changes = [
    ...ids.map((id): Change => [id, 1]),
    ...ids.map((id): Change => [id, id % 4 === 0 ? null : 2]),
  ];
  const counter = new ScheduleCounter();
  replay(changes, new ScheduleWindow(NO_FLOOR, () => 100_000), counter);
  // The hash is keyed at random. The bound is ten standard errors.
  assert.ok(Math.abs(counter.pending - 30_000) < 5000, String(counter.pending));
});

test('replaced and large schedules take no memory beyond the limit', () => {
  const window = new ScheduleWindow(NO_FLOOR, () => 100_000);
  const apply = (id: string, atMs: number, bytes: number): void => {
    const schedule = encodeSchedule({ due: { atMs }, key: null, value: new Uint8Array(bytes), headers: [] });
    const record = openBatch(buildBatch({ records: [{ key: Buffer.from(id), ...schedule }] }), 0);
    record.next();
    window.apply(record);
  };
  // Each version is due first, so the replaced ones would stay below it in the heap.
  for (let atMs = 1000; atMs > 0; atMs--) apply('replaced', atMs, 10_000);
  apply('large', 5000, 1_000_000);
  assert.equal(window.size, 2);
  assert.ok(window.bytes < 20_000, String(window.bytes));
});
