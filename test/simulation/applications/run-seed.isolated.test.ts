// Tier: slow, because it takes many seconds, and the gate runs the regression seeds of this simulation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Swarm } from '@moldau/broker/test-support/swarm';
import { choosePlan, type Plan } from './plan.ts';
import { runSeed } from './run-seed.ts';

/** Between them, these plans use every part of the system that once depended on real time or real I/O. */
const PLANS: Record<string, (plan: Plan) => boolean> = {
  'KafkaJS with a password': ({ readers, security }) => readers[0] === 'kafkajs' && security === 'password',
  'the registry with OAuth': ({ readers, format, security }) =>
    readers[0] === 'consumer' && format === 'avro' && security === 'oauth',
  'a sink on the cluster engine': ({ readers, security, engine }) =>
    readers[0] === 'sink' && security === 'none' && engine === 'cluster',
};

/** It also excludes the sink's bug, because node:test fails a test on any unhandled rejection. */
const isCheap = ({ writer, readers, replicas, events, checksLeaks, isBusy, hasSinkBug }: Plan): boolean =>
  writer !== 'source' &&
  readers.length * replicas === 1 &&
  events.length <= 4 &&
  !(checksLeaks || isBusy || hasSinkBug);

for (const [name, matches] of Object.entries(PLANS)) {
  test(`a seed with ${name} replays identically`, async () => {
    let seed = 0;
    while (!matches(choosePlan(seed)) || !isCheap(choosePlan(seed))) seed++;
    // The first run loads modules on demand, and the second does not.
    const [first, second] = [await runSeed(new Swarm(seed)), await runSeed(new Swarm(seed))];
    assert.ifError(first.failure);
    assert.deepEqual(second, first);
  });
}
