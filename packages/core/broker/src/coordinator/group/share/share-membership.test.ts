// A share group can have a thousand members, so an unchanged heartbeat must be cheap and still notice topic
// changes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TopicCatalog } from '../topic-catalog.ts';
import { isGroupError } from '../group-error.ts';
import { countPartitions } from '../member-partitions.ts';
import { newShareGroup, type ShareGroup } from './share-group.ts';
import { shareHeartbeat, type ShareGroupUpdate } from './share-membership.ts';

function createCatalog(partitions: number): TopicCatalog {
  const topic = { id: 'id', partitions };
  return {
    topic: () => topic,
    topicName: () => 'jobs',
    names: () => ['jobs'],
    namesVersion: 1,
    version: topic,
    imageVersion: 1,
    hash: () => BigInt(partitions),
  };
}

function sendHeartbeat(group: ShareGroup, memberEpoch: number, topics: TopicCatalog): ShareGroupUpdate {
  const member = { memberId: 'a', rackId: undefined, clientId: 'client', clientHost: 'host' };
  const joined = shareHeartbeat(
    group,
    { ...member, memberEpoch, subscribedTopics: ['jobs'] },
    { nowMs: 1, topics, maxSize: 10, assignmentIntervalMs: 0 },
  );
  assert.ok(!isGroupError(joined));
  return joined;
}

test('an unchanged heartbeat returns the same group until the topic metadata changes', () => {
  const initialized = new Map([['id', { name: 'jobs', partitions: new Set([0, 1, 2]) }]]);
  const topics = createCatalog(3);
  const { group, member } = sendHeartbeat({ ...newShareGroup('g'), initialized }, 0, topics);
  assert.equal(countPartitions(member.assigned), 3);
  sendHeartbeat(group, member.memberEpoch, topics);
  assert.equal(sendHeartbeat(group, member.memberEpoch, topics).group, group);
  const later = sendHeartbeat(group, member.memberEpoch, createCatalog(4));
  assert.deepEqual(later.uninitialized.get('id')?.partitions, new Set([3]));
  assert.equal(later.member.memberEpoch, member.memberEpoch + 1);
});
