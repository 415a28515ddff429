import assert from 'node:assert/strict';
import test from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { ShareSession } from '../../share/share-session-cache.ts';
import type { RequestContext, BrokerContext } from '../context.ts';
import { acknowledge, listRequestedPartitions } from './share-session-request.ts';

const MANY = 1000;

test('many partitions are deduplicated and acknowledged in time slices', async () => {
  let nowMs = 0;
  let iterations = 0;
  const clock = {
    monotonic: () => (nowMs += 0.5),
    defer(callback: () => void) {
      iterations += 1;
      setImmediate(callback);
    },
  };
  const broker = {
    scheduler: new CooperativeScheduler(clock),
    metadata: { image: { topicNamesById: new Map() } },
  } as unknown as BrokerContext;
  const context = { connection: {} } as RequestContext;
  const acknowledgementBatches = [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }];
  const topic = {
    topicId: new Uint8Array(16),
    partitions: Array.from({ length: MANY }, (_, partitionIndex) => ({
      partitionIndex,
      acknowledgementBatches,
    })),
  };
  const requested = await listRequestedPartitions(broker, context, [topic, topic]);
  assert.equal(requested.length, MANY);
  // Four elements take 2 ms of this clock.
  assert.ok(iterations > MANY / 4, `${iterations} event loop iterations`);
  iterations = 0;
  const acknowledged = await acknowledge(broker, context, new ShareSession('g', 'm'), requested, false);
  assert.deepEqual(
    new Set(acknowledged.map(({ failure }) => failure?.error)),
    new Set([ErrorCode.UNKNOWN_TOPIC_ID]),
  );
  assert.equal(acknowledged.length, MANY);
  assert.ok(iterations > 0, 'yields to the event loop');
});
