// A group reads all records and commits. Its next consumer must receive only newer records. A different group
// must read everything again from offset 0.
//
// The newer records are produced before the second consumer joins. If it resumed too early, it would
// therefore receive an old record first, and the check would fail.
import assert from 'node:assert/strict';
import { FEATURES, type ReceivedRecord } from '../client.ts';
import type { Scenario } from '../scenario.ts';
import { verifyDeliveryOrder, verifyRecords } from '../verify.ts';
import { newTopic } from './create-topic.ts';
import { readAll } from './read-all.ts';

/** Number of records that the group reads before it commits. */
const RECORDS_BEFORE_COMMIT = 9000;

export const commitAndResume: Scenario = {
  name: 'commit and resume',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'resume');
    const group = uniqueName('resume-group');
    await client.produce(topic, 'none', { from: 0, to: RECORDS_BEFORE_COMMIT });
    const first = await readAll(context, { topic, group, commits: true }, RECORDS_BEFORE_COMMIT);
    verifyRecords(client, first, rows.slice(0, RECORDS_BEFORE_COMMIT));
    if (client.unsupported[FEATURES.committed] === undefined) {
      assert.deepEqual(sorted(await client.committed(group, topic)), endOffsets(first), 'committed offsets');
    }

    await client.produce(topic, 'none', { from: RECORDS_BEFORE_COMMIT, to: rows.length });
    const second = await readAll(context, { topic, group, commits: true }, rows.length - RECORDS_BEFORE_COMMIT);
    verifyDeliveryOrder([...first, ...second]);
    verifyRecords(client, [...first, ...second], rows);
  },
};

export const readAgain: Scenario = {
  name: 're-read from offset 0',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'again');
    await client.produce(topic, 'none', { from: 0, to: rows.length });
    const once = await readAll(context, { topic, group: uniqueName('once-group'), commits: true }, rows.length);
    const again = await readAll(context, { topic, group: uniqueName('again-group'), commits: false }, rows.length);
    verifyDeliveryOrder(again);
    for (const [partition, records] of Map.groupBy(again, (record) => record.partition)) {
      assert.equal(records[0]?.offset, 0, `first offset of partition ${partition}`);
    }
    assert.deepEqual(byPosition(again), byPosition(once), 'both groups read the same records');
    verifyRecords(client, again, rows);
  },
};

function sorted(offsets: ReadonlyMap<number, number>): [number, number][] {
  return [...offsets].filter(([, offset]) => offset >= 0).sort(([a], [b]) => a - b);
}

/** Returns the offset after the last record of each partition. */
function endOffsets(records: readonly ReceivedRecord[]): [number, number][] {
  const next = new Map<number, number>();
  for (const { partition, offset } of records)
    next.set(partition, Math.max(next.get(partition) ?? 0, offset + 1));
  return sorted(next);
}

function byPosition(records: readonly ReceivedRecord[]): ReceivedRecord[] {
  return records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset);
}
