// A share group can have a thousand members, so an unchanged heartbeat must be cheap and still notice topic
// changes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TopicCatalog } from '../commit-partitions.ts';
import { isRefusal } from '../consumer/consumer-answer.ts';
import { countPartitions } from '../consumer/member-partitions.ts';
import { newShareGroup, type ShareGroup } from './share-group.ts';
import { heartbeat, type Joined } from './share-membership.ts';

function catalogOf(partitions: number): TopicCatalog {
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

function beat(group: ShareGroup, memberEpoch: number, topics: TopicCatalog): Joined {
  const member = { memberId: 'a', rackId: undefined, clientId: 'client', clientHost: 'host' };
  const joined = heartbeat(
    group,
    { ...member, memberEpoch, subscribedTopics: ['jobs'] },
    { nowMs: 1, topics, maxSize: 10, assignmentIntervalMs: 0 },
  );
  assert.ok(!isRefusal(joined));
  return joined;
}

test('an unchanged heartbeat returns the same group until the topic metadata changes', () => {
  const initialized = new Map([['id', { name: 'jobs', partitions: new Set([0, 1, 2]) }]]);
  const topics = catalogOf(3);
  const { group, member } = beat({ ...newShareGroup('g'), initialized }, 0, topics);
  assert.equal(countPartitions(member.assigned), 3);
  beat(group, member.memberEpoch, topics);
  assert.equal(beat(group, member.memberEpoch, topics).group, group);
  const later = beat(group, member.memberEpoch, catalogOf(4));
  assert.deepEqual(later.unbegun.get('id')?.partitions, new Set([3]));
  assert.equal(later.member.memberEpoch, member.memberEpoch + 1);
});
