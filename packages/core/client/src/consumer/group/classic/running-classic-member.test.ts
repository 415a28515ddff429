// Tests a running classic member against a scripted coordinator.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupResponse,
  newJoinGroupResponseMember,
  type JoinGroupRequest,
} from '@moldau/protocol/messages/join-group';
import {
  leaveGroupRequest,
  leaveGroupResponse,
  newLeaveGroupResponse,
} from '@moldau/protocol/messages/leave-group';
import {
  newSyncGroupResponse,
  syncGroupRequest,
  syncGroupResponse,
} from '@moldau/protocol/messages/sync-group';

import { forEachSeed } from '../../../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../../../test-support/scripted/scripted-cluster.ts';
import { createConsumer } from '../../consumer.ts';
import type { GroupOptions } from '../../membership.ts';
import { RunningClassicMember } from './running-classic-member.ts';

const OPTIONS: GroupOptions = {
  groupId: 'g',
  protocol: 'classic',
  assignors: ['cooperative-sticky'],
  sessionTimeout: 10_000,
  heartbeatInterval: 3_000,
  rebalanceTimeout: 60_000,
};

/** Scripts a single-member group. The member is the leader and receives its own assignment. */
function coordinate(cluster: ScriptedCluster, syncing: () => Promise<void>): void {
  let generation = 0;
  cluster
    .broker(1)
    .on({ request: joinGroupRequest, response: joinGroupResponse }, ({ memberId, protocols }) => {
      if (memberId === '')
        return newJoinGroupResponse({ errorCode: ErrorCode.MEMBER_ID_REQUIRED, memberId: 'm' });
      const { name, metadata } = protocols[0]!;
      const members = [newJoinGroupResponseMember({ memberId, metadata })];
      return newJoinGroupResponse({
        generationId: ++generation,
        protocolType: 'consumer',
        protocolName: name,
        leader: memberId,
        memberId,
        members,
      });
    })
    .on({ request: syncGroupRequest, response: syncGroupResponse }, ({ assignments }, _, reply) => {
      const { assignment } = assignments[0]!;
      void syncing().then(() =>
        reply(
          newSyncGroupResponse({ protocolType: 'consumer', protocolName: 'cooperative-sticky', assignment }),
        ),
      );
      return undefined;
    })
    .on({ request: heartbeatRequest, response: heartbeatResponse }, () => newHeartbeatResponse())
    .on({ request: leaveGroupRequest, response: leaveGroupResponse }, () => newLeaveGroupResponse());
}

test('the leader immediately detects a partition that was added during SyncGroup', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    const client = cluster.client();
    let syncs = 0;
    coordinate(cluster, async () => {
      if (syncs++ > 0) return;
      // The client learns of a second partition while the assignment for one is in transit.
      cluster.topic('t', [
        { leader: 1, epoch: 0 },
        { leader: 1, epoch: 0 },
      ]);
      await client.refreshMetadata();
    });
    await cluster.listen();
    const owned: number[] = [];
    const member = new RunningClassicMember(
      client,
      OPTIONS,
      {
        assigned: (partitions) => owned.push(...partitions.map(({ partition }) => partition)),
        revoke: async () => {},
        lost: () => {},
        changed: () => {},
      },
      ['t'],
    );
    await simulation.sleep(2_000);
    assert.deepEqual(owned, [0, 1]);
    const reasons = cluster.requests('JoinGroup').map(({ message }) => (message as JoinGroupRequest).reason);
    assert.equal(reasons.at(-1), 'the partitions of the topics have changed');
    await member.leave(true);
    await client.close();
  }));

test('the leader polls for a missing topic at a low rate and assigns it once it exists', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    const client = cluster.client();
    coordinate(cluster, async () => {});
    await cluster.listen();
    const owned: string[] = [];
    const member = new RunningClassicMember(
      client,
      OPTIONS,
      {
        assigned: (partitions) => owned.push(...partitions.map(({ topic }) => topic)),
        revoke: async () => {},
        lost: () => {},
        changed: () => {},
      },
      ['t', 'later'],
    );
    await simulation.sleep(20_000);
    assert.deepEqual(owned, ['t']);
    assert.ok(
      cluster.requests('Metadata').length < 10,
      `${cluster.requests('Metadata').length} times in 20 s`,
    );
    cluster.topic('later', [{ leader: 1, epoch: 0 }]);
    await simulation.sleep(40_000);
    assert.deepEqual(owned, ['t', 'later']);
    await member.leave(true);
    await client.close();
  }));

test('a consumer closed with leave: false stops its heartbeats and timers', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    const client = cluster.client();
    coordinate(cluster, async () => {});
    await cluster.listen();
    const consumer = createConsumer(client, {
      group: 'g',
      protocol: 'classic',
      topics: ['t'],
      autoCommit: false,
    });
    consumer.start();
    await simulation.sleep(10_000);
    assert.equal(consumer.assignment.length, 1);
    await consumer.close({ leave: false });
    const heartbeats = cluster.requests('Heartbeat').length;
    await simulation.sleep(20_000);
    assert.equal(cluster.requests('Heartbeat').length, heartbeats);
    assert.equal(cluster.requests('LeaveGroup').length, 0);
    await client.close();
    await simulation.sleep(1_000);
    assert.equal(simulation.scheduler.clock.pending, 0);
  }));
