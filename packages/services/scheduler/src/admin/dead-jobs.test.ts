import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { overrideLimits } from '@moldau/primitives';
import { MemoryCluster } from '../../test-support/memory-cluster.ts';
import { redriveDeadJobs } from './dead-jobs.ts';

/** Returns the headers of a dead letter. */
const from = (topic: string, group = 'g'): Record<string, string> => ({
  'moldau.dlt.topic': topic,
  'moldau.dlt.partition': '0',
  'moldau.dlt.offset': '7',
  'moldau.dlt.group': group,
});

/** The dead-letter topic has `letters` from offset 0 on. Each fetch returns one. */
function setUp(letters: Record<string, string>[], { end = letters.length, reads = 'a' } = {}) {
  const memory = new MemoryCluster();
  const events: string[] = [];
  for (const [offset, texts] of letters.entries()) {
    const headers = Object.entries(texts).map(([key, text]) => ({ key, value: Buffer.from(text) }));
    memory.append([{ key: null, value: Buffer.from(`${offset}`), headers }]);
  }
  const topic = { id: memory.topicId, partitions: [{ partition: 0, leader: 1, leaderEpoch: 0 }] };
  const send = async (topic: string, { value }: { value: Uint8Array }): Promise<void> => {
    if (topic === 'denied') throw new Error('denied');
    events.push(`send ${Buffer.from(value).toString()} to ${topic}`);
  };
  const transaction = (body: (tx: object) => unknown) => body({ send, sendOffsets() {} });
  let start = 0;
  const kafka = {
    cluster: { ...memory.kafka.cluster, topics: async () => new Map([['dlq.g', topic]]) },
    admin: {
      groups: {
        describe: async () => [{ value: { type: 'share', members: [] } }],
        committed: async () => [],
        delete() {},
      },
      shareGroups: { offsets: async () => [{ topic: reads }] },
      offsets: { list: async ({ at }: { at: string }) => ({ offset: at === 'latest' ? end : start }) },
      topics: {
        list: async () => [],
        deleteRecords: async ({ before }: { before: number }) => {
          start = Math.max(start, before);
          events.push(`delete before ${before}`);
        },
      },
    },
    producer: () => ({ transaction, close() {} }),
  } as unknown as Kafka;
  const call = { signal: new AbortController().signal, timeout: 1000 };
  const redrive = async (...to: string[]) => {
    using _limits = overrideLimits(({ name, usual }) => (name === 'client.state-fetch-bytes' ? 1 : usual));
    return await memory.run(redriveDeadJobs(kafka, 'g', to, call));
  };
  return { memory, kafka, call, events, redrive };
}

test("sends back only the group's own jobs of the named topics, and keeps the others", async () => {
  const { events, redrive } = setUp([from('a'), from('b'), from('a', 'other'), {}, from('a')], { end: 4 });
  await assert.rejects(redrive(), { code: 'INVALID_ARGUMENT', message: /The group reads a/ });
  assert.deepEqual(await redrive('a'), { redriven: 1, obsolete: 0, kept: 3 });
  assert.deepEqual(events, [
    'delete before 0',
    ...['a', 'dlq.g', 'dlq.g', 'dlq.g'].flatMap((topic, index) => [
      `send ${index} to ${topic}`,
      `delete before ${index + 1}`,
    ]),
  ]);
});

test('uses the retry topic if the group reads it', async () => {
  const { events, redrive } = setUp([from('a')], { reads: '_retries.g' });
  assert.deepEqual(
    [await redrive(), events[1]],
    [{ redriven: 1, obsolete: 0, kept: 0 }, 'send 0 to _retries.g'],
  );
});

test('does not delete a dead letter whose copy has failed, and does nothing for an empty topic', async () => {
  const { events, redrive } = setUp([from('denied')]);
  await assert.rejects(redrive('denied'), /denied/);
  assert.deepEqual(events, ['delete before 0']);
  const empty = setUp([]);
  assert.deepEqual([await empty.redrive('a'), empty.events], [{ redriven: 0, obsolete: 0, kept: 0 }, []]);
});

test('deletes the markers at the end, but not the records that have not arrived', async () => {
  const markers = setUp([from('a')], { end: 3 });
  markers.memory.append([{ key: null, value: null }], { producerId: 1 });
  markers.memory.endTransaction(1, 'abort');
  await markers.redrive('a');
  const stalled = setUp([from('a')], { end: 3 });
  await assert.rejects(stalled.redrive('a'), { code: 'TIMED_OUT' });
  assert.deepEqual([markers.events.at(-1), stalled.events.at(-1)], ['delete before 3', 'delete before 1']);
});

test('sends a job back once when two redrives overlap', async () => {
  const { memory, kafka, call, events } = setUp([from('a')]);
  await memory.run(Promise.all([kafka, kafka].map((each) => redriveDeadJobs(each, 'g', ['a'], call))));
  assert.deepEqual(events, ['delete before 0', 'send 0 to a', 'delete before 1']);
});
