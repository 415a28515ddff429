// A second member joins, reads its partitions and is killed with SIGKILL. The survivor must be assigned all
// partitions and receive every record that the killed member did not commit.
import assert from 'node:assert/strict';
import type { Scenario } from '../scenario.ts';
import { distinct, verifyRecords } from '../verify.ts';
import { newTopic } from './create-topic.ts';
import { untilMembers } from './read-all.ts';

export const rebalanceAfterCrash: Scenario = {
  name: 'rebalance after a crash',
  async run(context) {
    const { client, rows, uniqueName } = context;
    const half = rows.length / 2;
    const topic = await newTopic(context, 'rebalance');
    const group = uniqueName('rebalance-group');
    const survivor = await context.join({ topic, group, commits: true });
    await untilMembers(
      [survivor],
      'the first member to have 3 partitions',
      () => survivor.assigned.size === 3,
    );

    const victim = await context.join({ topic, group, commits: false });
    await untilMembers([survivor, victim], 'both members to share 3 partitions', () => {
      const [first, second] = [survivor.assigned, victim.assigned];
      return (
        first.size > 0 && second.size > 0 && first.size + second.size === 3 && first.isDisjointFrom(second)
      );
    });
    await client.produce(topic, 'none', { from: 0, to: half });
    await untilMembers([survivor, victim], `${half} records between both`, () => {
      return survivor.received.distinct + victim.received.distinct >= half;
    });
    assert.ok(victim.received.distinct > 0, 'the second member reads its partitions');

    await victim.kill();
    await client.produce(topic, 'none', { from: half, to: rows.length });
    await untilMembers(
      [survivor],
      'the survivor to have all 3 partitions',
      () => survivor.assigned.size === 3,
    );
    await untilMembers([survivor], 'the survivor to have read everything', () => {
      return survivor.received.distinct === rows.length;
    });
    await survivor.leave();
    verifyRecords(client, distinct(survivor.received.records), rows);
  },
};
