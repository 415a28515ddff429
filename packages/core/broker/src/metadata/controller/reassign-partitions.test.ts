// The expected error codes and messages were recorded from Kafka 4.3.1.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { PartitionImage } from '../../metadata-image/image.ts';
import { reassignPartitions } from './partitions.ts';
import { unregisterBroker } from './broker-removal.ts';

const partition = (replicas: number[], leader: number, leaderEpoch = 3): PartitionImage => ({
  leader,
  leaderEpoch,
  replicas,
  isr: replicas,
});
const image = applyChanges(emptyImage(), [
  { kind: 'brokers-set', brokers: [0, 1, 2].map((id) => ({ id, host: 'h', port: id, rack: null })) },
  {
    kind: 'topic-created',
    name: 't',
    id: 'id-of-t',
    internal: false,
    partitions: [partition([0, 1], 0), partition([7, 0], 0), partition([7, 0, 8], 0)],
    configs: {},
  },
]);

const reassign = (
  replicas: number[] | null,
  { topic = 't', index = 0, allowReplicationFactorChange = true } = {},
) =>
  reassignPartitions(image, {
    allowReplicationFactorChange,
    topics: [{ name: topic, partitions: [{ partitionIndex: index, replicas }] }],
  });

describe('AlterPartitionReassignments', () => {
  const moves: readonly [replicas: number[], after: PartitionImage][] = [
    [[0, 1], partition([0, 1], 0)],
    [[1, 0], partition([1, 0], 0)],
    [[0, 1, 2], partition([0, 1, 2], 0)],
    [[2, 0], partition([2, 0], 0, 4)],
    [[0], partition([0], 0, 4)],
    [[1, 2], partition([1, 2], 1, 4)],
    [[2], partition([2], 2, 4)],
  ];
  for (const [replicas, after] of moves) {
    it(`reassigning 0,1 (leader 0) to ${replicas.join()} gives leader ${after.leader} in epoch ${after.leaderEpoch}`, () => {
      const { changes, response } = reassign(replicas);
      assert.equal(response[0]?.partitions[0]?.errorCode, ErrorCode.NONE);
      assert.deepEqual(applyChanges(image, changes).topics.get('t')?.partitions[0], after);
    });
  }

  const assignment = (text: string): string => `The manual partition assignment includes ${text}`;
  const invalidRequests: readonly [Parameters<typeof reassign>, keyof typeof ErrorCode, string | null][] = [
    [[null], 'NO_REASSIGNMENT_IN_PROGRESS', null],
    [[[]], 'INVALID_REPLICA_ASSIGNMENT', assignment('an empty replica list.')],
    [[[3]], 'INVALID_REPLICA_ASSIGNMENT', assignment('broker 3, but no such broker is registered.')],
    [[[-1]], 'INVALID_REPLICA_ASSIGNMENT', assignment('broker -1, but no such broker is registered.')],
    [[[0, 0]], 'INVALID_REPLICA_ASSIGNMENT', assignment('the broker 0 more than once.')],
    [[[0], { index: 9 }], 'UNKNOWN_TOPIC_OR_PARTITION', 'Unable to find partition t:9.'],
    [[null, { topic: 'u' }], 'UNKNOWN_TOPIC_OR_PARTITION', 'Unable to find a topic named u.'],
    [
      [[0, 1, 2], { allowReplicationFactorChange: false }],
      'INVALID_REPLICATION_FACTOR',
      'The replication factor is changed from 2 to 3',
    ],
  ];
  for (const [args, code, message] of invalidRequests) {
    it(`${JSON.stringify(args)} -> ${code}`, () => {
      const { changes, response } = reassign(...args);
      assert.deepEqual(changes, []);
      const [outcome] = response[0]?.partitions ?? [];
      assert.deepEqual([outcome?.errorCode, outcome?.errorMessage], [ErrorCode[code], message]);
    });
  }

  it('handles partitions independently, and duplicate entries in order', () => {
    const { changes, response } = reassignPartitions(image, {
      allowReplicationFactorChange: false,
      topics: [
        {
          name: 't',
          partitions: [
            { partitionIndex: 0, replicas: [1, 2] },
            { partitionIndex: 5, replicas: [1] },
            { partitionIndex: 0, replicas: [0, 2] },
          ],
        },
        { name: 'u', partitions: [] },
      ],
    });
    assert.deepEqual(
      response.map(({ name, partitions }) => [name, partitions.map(({ errorCode }) => errorCode)]),
      [
        ['t', [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.NONE]],
        ['u', []],
      ],
    );
    assert.deepEqual(applyChanges(image, changes).topics.get('t')?.partitions[0], partition([0, 2], 0, 5));
  });
});

describe('UnregisterBroker', () => {
  it('replaces a stopped broker in all replica lists and deletes its configs', () => {
    const set = applyChanges(image, [
      { kind: 'configs-changed', resource: 'broker', name: '7', configs: { 'log.retention.ms': '1' } },
    ]);
    const { changes, response } = unregisterBroker(set, 7);
    assert.equal(response.errorCode, ErrorCode.NONE);
    const after = applyChanges(set, changes);
    assert.deepEqual(after.topics.get('t')?.partitions, [
      partition([0, 1], 0),
      partition([0, 2], 0),
      { ...partition([0, 8, 1], 0), isr: [0, 1] },
    ]);
    assert.equal(after.brokerConfigs.has('7'), false);
    assert.equal(unregisterBroker(after, 7).response.errorCode, ErrorCode.BROKER_ID_NOT_REGISTERED);
  });

  it('rejects a running broker and an unknown broker', () => {
    assert.equal(unregisterBroker(image, 1).response.errorCode, ErrorCode.INVALID_REQUEST);
    assert.deepEqual(unregisterBroker(image, 99), {
      changes: [],
      response: {
        errorCode: ErrorCode.BROKER_ID_NOT_REGISTERED,
        errorMessage: 'Broker ID 99 is not currently registered',
      },
    });
  });
});
