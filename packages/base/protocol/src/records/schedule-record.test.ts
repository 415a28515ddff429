import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { buildBatch, openBatch } from './index.ts';
import { decodeSchedule, encodeSchedule, MAX_SCHEDULE_MS, readDueMs } from './schedule-record.ts';

test('a schedule decodes to what was encoded, and its due time is readable without decoding', () => {
  const bytes = fc.option(fc.uint8Array({ maxLength: 3 }));
  const ms = fc.integer({ min: 0, max: MAX_SCHEDULE_MS });
  const schedules = fc.record({
    due: fc.oneof(
      ms.map((atMs) => ({ atMs })),
      ms.map((delayMs) => ({ delayMs })),
    ),
    key: bytes,
    value: bytes,
    headers: fc.array(fc.record({ key: fc.string(), value: bytes })),
    partition: fc.option(fc.nat(), { nil: undefined }),
    timestamp: fc.option(fc.nat(), { nil: undefined }),
  });
  fc.assert(
    fc.property(schedules, (schedule) => {
      const { value, headers } = encodeSchedule(schedule);
      assert.deepEqual(decodeSchedule(value, headers), { ok: true, schedule: { ...schedule } });
      const cursor = openBatch(buildBatch({ records: [{ value, headers, timestamp: 1000 }] }), 0);
      cursor.next();
      const { due } = schedule;
      assert.equal(
        readDueMs(cursor),
        'atMs' in due ? due.atMs : Math.min(MAX_SCHEDULE_MS, 1000 + due.delayMs),
      );
    }),
  );
});

test('rejects a time that is not a plain decimal integer', () => {
  for (const text of [
    '',
    '-1',
    '+1',
    '1.5',
    '1e3',
    ' 1',
    '0x10',
    String(MAX_SCHEDULE_MS + 1),
    '1'.repeat(17),
    null,
  ]) {
    const header = { key: 'moldau.schedule.at', value: text === null ? null : Buffer.from(text) };
    assert.partialDeepStrictEqual(decodeSchedule(new Uint8Array(), [header]), { code: 'INVALID_NUMBER' });
  }
});
