import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { NO_TIME } from '../topology/times.ts';
import { SortBuffer } from './sort-buffer.ts';

it('returns each record once and keeps the order of each writer, wherever it is restarted', () => {
  for (let seed = 0; seed < 300; seed++) {
    const random = new SeededRandom(seed);
    // The first writer is another program, whose records have no times.
    const clocks = [NO_TIME, 0, 0, 10];
    const log = Array.from({ length: 40 }, (_, offset) => {
      const writer = random.integer(clocks.length);
      if (writer > 0) clocks[writer]! += random.integer(3);
      const order = clocks[writer]!;
      return { offset, writer, times: { order, watermark: order, ceiling: order } };
    });
    const processed: typeof log = [];
    let buffer = new SortBuffer<(typeof log)[number]>();
    let end = 0;
    while (end < log.length || buffer.size > 0) {
      if (random.chance(0.03)) {
        end = Math.min(end, buffer.oldestOffset);
        buffer = new SortBuffer(buffer.cursor);
      } else if (end < log.length && random.chance(0.7)) {
        const record = log[end++]!;
        buffer.add(record, record.times, true);
      } else if (buffer.first !== undefined && end >= buffer.cursor.end) {
        processed.push(buffer.first.record);
        buffer.shift();
      }
    }
    const byWriter = (records: typeof log) =>
      records.toSorted((a, b) => a.writer - b.writer).map(({ offset }) => offset);
    assert.deepEqual(byWriter(processed), byWriter(log), `seed ${seed}`);
  }
});
