import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { Turns } from '../../fairness/turns.ts';
import { ShareSession } from '../../share/share-sessions.ts';
import type { RequestContext, Services } from '../services.ts';
import { acknowledge, askedPartitions } from './share-session-request.ts';

const MANY = 1000;

test('many partitions are deduplicated and acknowledged in time slices', async () => {
  let nowMs = 0;
  let passes = 0;
  const clock = {
    monotonic: () => (nowMs += 0.5),
    defer(callback: () => void) {
      passes += 1;
      setImmediate(callback);
    },
  };
  const services = {
    turns: new Turns(clock as never),
    metadata: { image: { topicNamesById: new Map() } },
  } as unknown as Services;
  const context = { connection: {} } as RequestContext;
  const acknowledgementBatches = [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [1] }];
  const topic = {
    topicId: new Uint8Array(16),
    partitions: Array.from({ length: MANY }, (_, partitionIndex) => ({
      partitionIndex,
      acknowledgementBatches,
    })),
  };
  const asked = await askedPartitions(services, context, [topic, topic]);
  assert.equal(asked.length, MANY);
  // Four elements take 2 ms of this clock.
  assert.ok(passes > MANY / 4, `${passes} event loop iterations`);
  passes = 0;
  const acknowledged = await acknowledge(services, context, new ShareSession('g', 'm'), asked, false);
  assert.deepEqual(
    new Set(acknowledged.map(({ refusal }) => refusal?.error)),
    new Set([ErrorCode.UNKNOWN_TOPIC_ID]),
  );
  assert.equal(acknowledged.length, MANY);
  assert.ok(passes > 0, 'yields to the event loop');
});
