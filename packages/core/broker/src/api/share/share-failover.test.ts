// Tests share group failover between machines.
import assert from 'node:assert/strict';
import test from 'node:test';
import {
  newShareGroupHeartbeatRequest,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, findLeaderIndex, produce } from '../../../test-support/requests/topics.ts';
import { findCoordinator } from '../../../test-support/requests/groups.ts';
import { parseAcks, ShareMember } from '../../../test-support/requests/share.ts';
import {
  type SimulatedMachines,
  simulateMachines,
} from '../../../test-support/machines/simulated-machines.ts';

const TOPIC = 'jobs';
const CONFIG = ['share.coordinator.state.topic.num.partitions=3'];

/** Sends heartbeats until the coordinator is available and has assigned the topic. */
async function join(machines: SimulatedMachines, groupId: string): Promise<void> {
  for (;;) {
    const { nodeId } = await findCoordinator(await machines.connect(), groupId);
    if (nodeId >= 0) {
      const coordinator = await machines.connect(machines.indexOf(nodeId));
      const message = { groupId, memberId: 'a', memberEpoch: 0, subscribedTopicNames: [TOPIC] };
      const request = newShareGroupHeartbeatRequest(message);
      const response = await coordinator.request(
        shareGroupHeartbeatRequest,
        shareGroupHeartbeatResponse,
        request,
      );
      if (response.errorCode === 0 && (response.assignment?.topicPartitions.length ?? 0) > 0) return;
    }
    await machines.sleep(50);
  }
}

test('after a failover, only unaccepted records are redelivered', () =>
  simulateMachines({ seed: 1, machines: 3, config: CONFIG }, async (machines) => {
    const client = await machines.connect();
    await createTopic(client, TOPIC, 1, {}, 3);
    await join(machines, 'group');
    const leader = await findLeaderIndex(machines, client, TOPIC, 0);
    const atLeader = await machines.connect(leader);
    const member = await ShareMember.create(atLeader, TOPIC, 1);
    await member.fetchSummary();
    for (const value of ['a', 'b', 'c']) await produce(atLeader, TOPIC, testBatch([value]));
    assert.equal(await member.fetchSummary([], { maxWaitMs: 5_000, maxRecords: 3 }), 'a x1, b x1, c x1');
    const accepted = await member.acknowledge(parseAcks('0 0 1', '2 2 1'));
    assert.equal(accepted.responses[0]?.partitions[0]?.errorCode, 0);
    machines.crash(leader);
    const other = (leader + 1) % 3;
    for (let next = leader; next === leader || next < 0; await machines.sleep(50))
      next = await findLeaderIndex(machines, await machines.connect(other), TOPIC, 0);
    const after = await findLeaderIndex(machines, await machines.connect(other), TOPIC, 0);
    const second = await ShareMember.create(await machines.connect(after), TOPIC, 2);
    assert.equal(await eventually(machines, second), 'b x1');
  }));

/** Retries, as clients do, until the share state has been loaded on the new leader. */
async function eventually(machines: SimulatedMachines, member: ShareMember): Promise<string> {
  for (;;) {
    const summary = await member.fetchSummary([], { maxWaitMs: 1_000 });
    if (summary !== '' && !summary.startsWith('error')) return summary;
    await machines.sleep(50);
  }
}
