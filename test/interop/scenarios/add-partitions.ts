// Grows a topic from 3 to 6 partitions while a consumer is running. New records must reach the new
// partitions, and the consumer must discover them. If the client cannot, a new member must.
import assert from 'node:assert/strict';
import { FEATURES } from '../client.ts';
import { pollUntil } from '../deadline.ts';
import type { Scenario } from '../scenario.ts';
import { distinct, verifyRecords } from '../verify.ts';
import { newTopic } from './create-topic.ts';
import { untilMembers } from './read-all.ts';

/** Number of records produced before the partitions are added. */
const RECORDS_BEFORE_GROWTH = 2000;

export const addPartitions: Scenario = {
  name: 'add partitions',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const topic = await newTopic(context, 'growing');
    await client.produce(topic, 'none', { from: 0, to: RECORDS_BEFORE_GROWTH });
    const options = { topic, group: uniqueName('growing-group'), commits: false };
    let member = await context.join(options);
    await untilMembers([member], `${RECORDS_BEFORE_GROWTH} records`, () => member.received.distinct >= RECORDS_BEFORE_GROWTH);

    await client.addPartitions(topic, 6);
    await pollUntil(
      `${topic} to have 6 partitions`,
      () => client.partitionCount(topic),
      (count) => count === 6,
    );
    await client.produce(topic, 'none', { from: RECORDS_BEFORE_GROWTH, to: rows.length });
    if (client.unsupported[FEATURES.discoversPartitions] !== undefined) {
      await member.leave();
      member = await context.join(options);
    }
    await untilMembers([member], 'all records, including those in the new partitions', () => {
      return member.received.distinct === rows.length;
    });
    await member.leave();
    const partitions = new Set(member.received.records.map((record) => record.partition));
    assert.deepEqual(partitions, new Set([0, 1, 2, 3, 4, 5]), 'partitions with records');
    verifyRecords(client, distinct(member.received.records), rows, { keysMayMove: true });
  },
};
