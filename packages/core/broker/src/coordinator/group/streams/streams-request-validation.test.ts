import assert from 'node:assert/strict';
import test from 'node:test';
import {
  newStreamsGroupHeartbeatRequest,
  newSubtopology,
  newTopology,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import { validateStreamsHeartbeat } from './streams-requests.ts';

function joinWith(topics: number): string | undefined {
  const sourceTopics = Array.from({ length: topics }, (_, index) => `topic-${index}`);
  const request = newStreamsGroupHeartbeatRequest({
    groupId: 'program',
    memberId: 'a',
    memberEpoch: 0,
    rebalanceTimeoutMs: 1000,
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
    topology: newTopology({ subtopologies: [newSubtopology({ subtopologyId: '0', sourceTopics })] }),
  });
  return validateStreamsHeartbeat(request)?.message;
}

test('rejects a topology that exceeds the topic limit', () => {
  assert.equal(joinWith(9_999), undefined);
  assert.equal(
    joinWith(10_000),
    'The topology has 10001 subtopologies and topics, which exceeds the limit of 10000.',
  );
});
