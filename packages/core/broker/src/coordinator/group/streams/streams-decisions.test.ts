import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newSubtopology } from '@moldau/protocol/messages/streams-group-heartbeat';
import { listEndpointTasks } from './streams-decisions.ts';
import { newStreamsGroup, newStreamsMember, taskKey } from './streams-group.ts';

test('visits each subtopology once and lists each input topic once', () => {
  let accesses = 0;
  const ids = Array.from({ length: 100 }, (_, index) => `${index}`);
  const subtopologies = ids.map((id) => ({
    ...newSubtopology({ sourceTopics: ['large', 'small', 'large'] }),
    get subtopologyId() {
      accesses += 1;
      return id;
    },
  }));
  const tasks = new Map([2, 0, 1].map((task) => [task, 0]));
  const member = {
    ...newStreamsMember('a'),
    userEndpoint: { host: 'a', port: 1 },
    assigned: new Map(ids.map((id) => [taskKey('active', id), tasks])),
  };
  const [endpoint] = listEndpointTasks(
    { ...newStreamsGroup('g'), topology: { epoch: 0, subtopologies }, members: new Map([['a', member]]) },
    {
      metadataHash: 0n,
      subtopologies: undefined,
      partitions: new Map(Object.entries({ large: 3, small: 2 })),
      missing: [],
      notReadyStatus: undefined,
    },
  );
  assert.equal(accesses, ids.length);
  assert.deepEqual(
    endpoint?.activePartitions,
    ids.flatMap(() => [
      { topic: 'large', partitions: [0, 1, 2] },
      { topic: 'small', partitions: [0, 1] },
    ]),
  );
});
