import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Kafka as Client } from '@moldau/client';

import { AssignerProtocol } from './assigner-protocol.ts';
import { toAssignors, PartitionAssigners, type PartitionAssigner } from './assigners.ts';
import { createLogger } from '../logger.ts';

const partitions = [0, 1, 2].map((partition) => ({
  partition,
  leader: 1,
  leaderEpoch: 0,
  replicas: [1],
  isr: [1],
  offline: [],
}));
const image = { topics: new Map([['apples', { name: 'apples', partitions }]]) };
const assignors = (...assigners: PartitionAssigner[]): ReturnType<typeof toAssignors> =>
  toAssignors(assigners, {
    groupId: 'g',
    logger: createLogger(),
    client: () => ({ cluster: { image } }) as unknown as Client,
    topics: () => ['apples'],
  });

test('maps roundRobin to the built-in assignor, and a derived assigner assigns round-robin to subscribers only', async () => {
  const renamed: PartitionAssigner = (config) => ({
    ...PartitionAssigners.roundRobin(config),
    name: 'Renamed',
  });
  const [custom, first] = assignors(renamed, PartitionAssigners.roundRobin);
  assert.equal(first, 'RoundRobinAssigner');
  assert(typeof custom === 'object');
  assert.equal(custom.name, 'Renamed');
  const member = (memberId: string, topic: string) => ({
    memberId,
    topics: [topic],
    userData: null,
    groupInstanceId: null,
    rack: null,
  });
  const assigned = await custom.assign(new Map([['apples', 3]]), [
    member('b', 'pears'),
    member('a', 'apples'),
  ]);
  assert.deepEqual(Object.fromEntries(assigned), {
    a: [0, 2].map((partition) => ({ topic: 'apples', partition })),
    b: [],
  });
});

test("passes on the user data of a custom assigner's subscription", () => {
  const { MemberMetadata } = AssignerProtocol;
  const [custom] = assignors((config) => ({
    ...PartitionAssigners.roundRobin(config),
    protocol: ({ topics }) => ({
      name: 'mine',
      metadata: MemberMetadata.encode({ version: 1, topics, userData: Buffer.from('rack 7') }),
    }),
  }));
  assert(typeof custom === 'object');
  assert.equal(Buffer.from(custom.userData!).toString(), 'rack 7');
});
