import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { TopicInfo } from '../cluster/cluster.ts';
import { ProducerTopic } from './record-accumulator.ts';

const random = { integer: () => 0, bytes: (count: number) => new Uint8Array(count) };

function topicInfo(id: number, leader: number, leaderEpoch: number): TopicInfo {
  const partitions = [{ partition: 0, leader, leaderEpoch, replicas: [], isr: [], offline: [] }];
  return { name: 't', id: new Uint8Array(16).fill(id), internal: false, partitions };
}

/** Applies the metadata updates in order and returns the queue's leader. */
function leaderAfter(...infos: readonly TopicInfo[]): number {
  const topic = new ProducerTopic('t', random);
  for (const info of infos) {
    topic.update(info, (queue, leader, epoch) => {
      queue.leader = leader;
      queue.leaderEpoch = epoch;
    });
  }
  return topic.queues[0]!.leader;
}

test('ignores metadata with an older leader epoch', () => {
  assert.equal(leaderAfter(topicInfo(1, 2, 7), topicInfo(1, 3, 6)), 2);
  assert.equal(leaderAfter(topicInfo(1, 2, 7), topicInfo(1, 3, 8)), 3);
});

test('accepts lower leader epochs after the topic is recreated', () => {
  assert.equal(leaderAfter(topicInfo(1, 2, 7), topicInfo(2, 3, 0)), 3);
});
