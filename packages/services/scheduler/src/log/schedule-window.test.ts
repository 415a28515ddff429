import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch, openBatch } from '@moldau/protocol/records';
import { encodeSchedule } from '@moldau/protocol/records/schedule';
import fc from 'fast-check';
import { ScheduleCounter } from './schedule-counter.ts';
import { hashId } from './schedule-store.ts';
import { NO_FLOOR, type RecordKind, ScheduleWindow } from './schedule-window.ts';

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

const listIds = (window: ScheduleWindow, nowMs = Infinity, maxCount = Infinity, maxBytes?: number): string =>
  window
    .findDue(nowMs, maxCount, maxBytes)
    .map(({ id }) => String(id))
    .join();

test('finds the due schedules within a count and a size, and always the first', () => {
  const window = replay(
    [
      [1, 10],
      [2, 20],
      [3, 30],
    ],
    new ScheduleWindow(NO_FLOOR, () => 100_000),
  );
  const { id, value, headers } = window.findDue(10, 1)[0]!;
  const size = id.length + value.length + headers.length;
  assert.deepEqual([listIds(window, 9), listIds(window, 20), listIds(window, 30, 1)], ['', '1,2', '1']);
  assert.deepEqual(
    [0, 2 * size - 1, 2 * size].map((bytes) => listIds(window, 30, 3, bytes)),
    ['1', '1', '1,2'],
  );
});

test('the floor excludes only the earlier schedules that precede its end offset', () => {
  const counter = new ScheduleCounter();
  const floor = { point: { dueMs: 20, offset: 0 }, endOffset: 2 };
  const window = replay(
    [
      [1, 10],
      [2, 20],
      [3, 10],
    ],
    new ScheduleWindow(floor, () => 100_000),
    counter,
  );
  assert.deepEqual([listIds(window), counter.hasExcluded, counter.pending], ['3,2', true, 3]);
  replay([[1, null]], window, counter);
  assert.deepEqual([counter.hasExcluded, counter.pending], [false, 2]);
});

test('an extension keeps the later version of a schedule, and is ignored after the horizon has moved', () => {
  const create = (changes: Change[], point = NO_FLOOR.point) =>
    replay(changes, new ScheduleWindow({ point, endOffset: 0 }, () => 100_000));
  const window = create([
    [1, 10],
    [9, null],
    [2, 20],
  ]);
  window.extend(create([[3, 30]]));
  assert.equal(listIds(window), '1,2');
  window.extend(
    create(
      [
        [2, 5],
        [1, 40],
      ],
      window.horizon,
    ),
  );
  assert.equal(listIds(window), '2,1');
});

test('removes a schedule only in the version that was found', () => {
  const window = replay([[1, 10]], new ScheduleWindow(NO_FLOOR, () => 100_000));
  const [first] = window.findDue(10, 1);
  replay(
    [
      [9, null],
      [1, 20],
    ],
    window,
  ).remove(first!);
  assert.deepEqual([window.holds(first!), window.first], [false, { dueMs: 20, offset: 1 }]);
});

test('a full window keeps about three quarters of its limit', () => {
  let maxBytes = 1_000_000;
  const window = replay(
    Array.from({ length: 1000 }, (_, id) => [id, id]),
    new ScheduleWindow(NO_FLOOR, () => maxBytes),
  );
  maxBytes = window.bytes;
  window.enforceLimit();
  assert.equal(window.isComplete, true);
  maxBytes /= 2;
  window.enforceLimit();
  assert.deepEqual([window.size, window.horizon], [375, { dueMs: 375, offset: 375 }]);
});

test('the counter is exact up to 4,096 schedules, and counts up to 1,000 failed ones', () => {
  const counter = new ScheduleCounter();
  const apply = (count: number, kind: RecordKind): number[] => {
    const records = Array.from({ length: count }, (_, id) => ({ key: Buffer.from(`${id}`), value: null }));
    for (const record = openBatch(buildBatch({ records }), 0); record.next();) counter.apply(record, 1, kind);
    return [counter.pending, counter.failed];
  };
  assert.deepEqual(apply(4096, 'pending'), [4096, 0]);
  assert.deepEqual(apply(1500, 'failed'), [2596, 1000]);
  assert.deepEqual(apply(10, 'pending'), [2606, 990]);
});
