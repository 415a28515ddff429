import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createTopic } from '../../test-support/requests/topics.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { SHARE_STATE_TOPIC } from '../config/internal-topics.ts';

test('calls that waited for the creation of the state topic wait for the next time slice', (t) =>
  simulate({}, async (cluster) => {
    await createTopic(await cluster.connect(), 't');
    const { metadata, peers, scheduler, shares } = cluster.running.brokers[0]!.context;
    const topicId = metadata.image.topics.get('t')!.id;
    const nextSlice = Promise.withResolvers<void>();
    t.mock.method(scheduler, 'yieldIfNeeded', () =>
      metadata.image.topics.has(SHARE_STATE_TOPIC) ? nextSlice.promise : undefined,
    );
    const send = t.mock.method(peers, 'send');
    const calls = Array.from({ length: 20 }, (_, index) =>
      shares.persister.readSummary({ groupId: `g${index}`, topicId, partition: 0 }),
    );
    await cluster.sleep(1000);
    assert(metadata.image.topics.has(SHARE_STATE_TOPIC));
    assert.equal(send.mock.callCount(), 0);
    nextSlice.resolve();
    await Promise.all(calls);
    assert(send.mock.callCount() >= calls.length);
  }));
