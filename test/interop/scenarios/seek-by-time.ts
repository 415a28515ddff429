// Calls ListOffsets with a timestamp in the middle of the records, and reads from there. Each partition's
// offset must be that of its first record at or after the timestamp, even inside a compressed batch.
import assert from 'node:assert/strict';
import type { ReceivedRecord } from '../client.ts';
import type { Scenario } from '../scenario.ts';
import { newTopic } from './create-topic.ts';
import { readAll } from './read-all.ts';

export const seekByTime: Scenario = {
  name: 'seek by time',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'time');
    const codec = client.codecs.gzip === true ? 'gzip' : 'none';
    // Use two producers in sequence, so that clients that cannot set timestamps still get at least two
    // different ones.
    await client.produce(topic, codec, { from: 0, to: rows.length / 2 });
    await client.produce(topic, codec, { from: rows.length / 2, to: rows.length });
    const all = await readAll(context, { topic, group: uniqueName('time-all'), commits: false }, rows.length);

    const target =
      all.map((record) => record.timestamp).sort((a, b) => a - b)[Math.floor(rows.length * 0.6)] ?? 0;
    const expected = firstOffsetsSince(all, target);
    const found = await client.offsetsForTime(topic, target);
    assert.deepEqual(found, expected, `offsets for the time ${target}`);

    const expectedRecords = all.filter(({ partition, offset }) => offset >= (expected.get(partition) ?? Infinity));
    const read = await readAll(
      context,
      { topic, group: uniqueName('time-group'), commits: false, startAt: { timestamp: target, offsets: expected } },
      expectedRecords.length,
    );
    assert.deepEqual(positions(read), positions(expectedRecords), 'records read from that time on');
  },
};

/** Returns each partition's first offset at or after the timestamp. */
function firstOffsetsSince(records: readonly ReceivedRecord[], target: number): Map<number, number> {
  const first = new Map<number, number>();
  for (const { partition, offset, timestamp } of records) {
    if (timestamp >= target) first.set(partition, Math.min(first.get(partition) ?? Infinity, offset));
  }
  return first;
}

function positions(records: readonly ReceivedRecord[]): string[] {
  return records.map(({ partition, offset }) => `${partition}:${offset}`).sort();
}
