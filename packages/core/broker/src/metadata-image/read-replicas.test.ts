import assert from 'node:assert/strict';
import test from 'node:test';
import type { PartitionImage } from './image.ts';
import { findReadReplica, unassignedReadReplicas } from './read-replicas.ts';

const brokersIn = (racks: readonly (string | null)[]) =>
  new Map(racks.map((rack, id) => [id, { id, host: 'h', port: 1, rack }]));

const BROKERS = brokersIn(['a', 'b', 'c', 'a', 'b', 'c']);

const partitionOn = (...replicas: number[]): PartitionImage => ({
  leader: replicas[0]!,
  leaderEpoch: 0,
  replicas,
  isr: replicas,
});

test('divides the leaders of other racks evenly, in whichever order the brokers have joined', () => {
  for (const brokers of [BROKERS, new Map([...BROKERS].toReversed())])
    assert.deepEqual(
      [0, 1, 2, 3, 4, 5].map((leader) => findReadReplica(brokers, partitionOn(leader), 'a')),
      [undefined, 0, 3, undefined, 0, 3],
    );
});

test('adds a broker only for a rack without a live replica', () => {
  assert.deepEqual(unassignedReadReplicas(BROKERS, partitionOn(0)), [1, 2]);
  assert.deepEqual(unassignedReadReplicas(BROKERS, partitionOn(0, 4, 5)), []);
  assert.deepEqual(unassignedReadReplicas(BROKERS, partitionOn(0, 4, 99)), [2]);
});

test('adds nothing without racks or without a leader', () => {
  assert.deepEqual(unassignedReadReplicas(brokersIn(['a', null, '']), partitionOn(0)), []);
  assert.deepEqual(unassignedReadReplicas(BROKERS, { ...partitionOn(0), leader: -1 }), []);
});
