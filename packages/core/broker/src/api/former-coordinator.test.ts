// Tests requests that write nothing, on a coordinator or leader that has been replaced without noticing. No
// fenced write reveals the change, so it must confirm its leadership before it responds.
// A coordinator that only describes its state must still respond while PostgreSQL is unreachable.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName, uuidFromString } from '@moldau/protocol';
import { type SimulatedMachines, simulateMachines } from '../../test-support/machines/simulated-machines.ts';
import { type RequestSender, sendForErrorCodes } from '../../test-support/requests/send-request.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import {
  addPartitions,
  connectToTxnCoordinator,
  endTransaction,
  initProducerWithRetry,
  transactionState,
} from '../../test-support/requests/transactions.ts';
import {
  GROUP_METADATA_TOPIC,
  SHARE_STATE_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from '../config/internal-topics.ts';
import { ensureInternalTopic } from './auto-create-topic.ts';

const CLUSTER = {
  seed: 1,
  machines: 2,
  config: [
    'offsets.topic.num.partitions=1',
    'transaction.state.log.num.partitions=1',
    'share.coordinator.state.topic.num.partitions=1',
  ],
};
/** The last version of EndTxn that does not bump the producer epoch. */
const SAME_EPOCH_VERSION = 4;

const leaderOf = ({ metadata }: SimulatedMachines, topic: string): number =>
  metadata.image.topics.get(topic)!.partitions[0]!.leader;

/** Returns the names of the errors in the response. */
async function send(client: RequestSender, name: string, fields: Record<string, unknown>): Promise<string[]> {
  const codes = await sendForErrorCodes(client, name, fields);
  return codes.filter((code) => code !== ErrorCode.NONE).map(errorName);
}

/** Moves the topic's partition to the other machine. The former leader does not learn of it. */
function moveLeader(machines: SimulatedMachines, topic: string): void {
  const former = leaderOf(machines, topic);
  machines.process(former)!.metadata.disconnect();
  machines.moveLeader(topic, 0, 1 - former);
}

test('a former coordinator does not acknowledge the commit of a transaction that it has not seen', () =>
  simulateMachines(CLUSTER, async (machines) => {
    const client = await machines.connect();
    await createTopic(client, 'clicks');
    const former = await connectToTxnCoordinator(machines, client, 'x');
    const producer = await initProducerWithRetry(machines, former, 'x');
    assert.equal(await addPartitions(former, producer, 'clicks', [0]), 'NONE');
    assert.equal((await endTransaction(former, producer, true, SAME_EPOCH_VERSION)).error, 'NONE');
    while ((await transactionState(former, 'x')) !== 'CompleteCommit') await machines.sleep(10);

    moveLeader(machines, TRANSACTION_STATE_TOPIC);
    const current = await machines.connect(leaderOf(machines, TRANSACTION_STATE_TOPIC));
    while ((await addPartitions(current, producer, 'clicks', [0])) !== 'NONE') await machines.sleep(10);
    const { error } = await endTransaction(former, producer, true, SAME_EPOCH_VERSION);
    assert.equal(await transactionState(current, 'x'), 'Ongoing');
    assert.equal(error, 'NOT_COORDINATOR');
  }));

test('a former coordinator does not reject a reset of a share group because of its outdated members', () =>
  simulateMachines(CLUSTER, async (machines) => {
    await createTopic(await machines.connect(), 'clicks');
    await ensureInternalTopic(machines.process(0)!.running!.brokers[0]!.context, GROUP_METADATA_TOPIC);
    const former = await machines.connect(leaderOf(machines, GROUP_METADATA_TOPIC));
    const join = { groupId: 'g', memberId: 'a', subscribedTopicNames: ['clicks'] };
    while ((await send(former, 'ShareGroupHeartbeat', join)).length > 0) await machines.sleep(10);
    const reset = { groupId: 'g', topics: [{ topicName: 'clicks', partitions: [{ partitionIndex: 0 }] }] };
    assert.deepEqual(await send(former, 'AlterShareGroupOffsets', reset), ['NON_EMPTY_GROUP']);

    moveLeader(machines, GROUP_METADATA_TOPIC);
    assert.deepEqual(await send(former, 'AlterShareGroupOffsets', reset), ['NOT_COORDINATOR']);
  }));

test('a former leader does not report a deletion of all records from its outdated high watermark', () =>
  simulateMachines(CLUSTER, async (machines) => {
    await createTopic(await machines.connect(), 'clicks', 1, {}, 2);
    const former = await machines.connect(leaderOf(machines, 'clicks'));
    const all = { topics: [{ name: 'clicks', partitions: [{ partitionIndex: 0, offset: -1 }] }] };
    while ((await send(former, 'DeleteRecords', all)).length > 0) await machines.sleep(10);

    moveLeader(machines, 'clicks');
    assert.deepEqual(await send(former, 'DeleteRecords', all), ['NOT_LEADER_OR_FOLLOWER']);
  }));

const producer = { transactionalId: 'x', producerId: 7, producerEpoch: 0 };
const partitions = [{ partitionIndex: 0 }];
const stateOf = (topicId: Uint8Array) => ({
  groupId: 'g',
  topics: [{ topicId, partitions: [{ partition: 0 }] }],
});

/** The API, the topic of its coordinator, and a request that writes nothing. */
type Case = readonly [string, string, (topicId: Uint8Array) => Record<string, unknown>];

const CASES: readonly Case[] = [
  ['AddOffsetsToTxn', TRANSACTION_STATE_TOPIC, () => ({ ...producer, groupId: 'g' })],
  [
    'AddPartitionsToTxn',
    TRANSACTION_STATE_TOPIC,
    () => ({
      transactions: [{ ...producer, verifyOnly: true, topics: [{ name: 'clicks', partitions: [0] }] }],
    }),
  ],
  [
    'OffsetCommit',
    GROUP_METADATA_TOPIC,
    (topicId) => ({
      groupId: 'g',
      memberId: 'a',
      generationIdOrMemberEpoch: 1,
      topics: [{ topicId, partitions }],
    }),
  ],
  [
    'DeleteShareGroupOffsets',
    GROUP_METADATA_TOPIC,
    () => ({ groupId: 'g', topics: [{ topicName: 'clicks' }] }),
  ],
  ['DeleteShareGroupState', SHARE_STATE_TOPIC, stateOf],
  ['ReadShareGroupState', SHARE_STATE_TOPIC, stateOf],
];
const NOT_READY = new Set(['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS']);

/** Repeats the request until its coordinator has loaded, and returns the errors of the last response. */
async function connectToLoaded(machines: SimulatedMachines, ...[name, topic, buildRequest]: Case) {
  await createTopic(await machines.connect(), 'clicks');
  await ensureInternalTopic(machines.process(0)!.running!.brokers[0]!.context, topic);
  const client = await machines.connect(leaderOf(machines, topic));
  const fields = buildRequest(uuidFromString(machines.metadata.image.topics.get('clicks')!.id));
  for (;;) {
    const errors = await send(client, name, fields);
    if (!errors.some((error) => NOT_READY.has(error))) return { client, fields, errors };
    await machines.sleep(10);
  }
}

for (const [name, topic, buildRequest] of CASES)
  test(`a former coordinator returns NOT_COORDINATOR for ${name}`, () =>
    simulateMachines(CLUSTER, async (machines) => {
      const { client, fields } = await connectToLoaded(machines, name, topic, buildRequest);
      moveLeader(machines, topic);
      assert.deepEqual(await send(client, name, fields), ['NOT_COORDINATOR']);
    }));

const DESCRIPTIONS: readonly Case[] = [
  ['DescribeTransactions', TRANSACTION_STATE_TOPIC, () => ({ transactionalIds: ['x'] })],
  ['ReadShareGroupStateSummary', SHARE_STATE_TOPIC, stateOf],
];

for (const [name, topic, buildRequest] of DESCRIPTIONS)
  test(`a coordinator responds to ${name} without PostgreSQL`, () =>
    simulateMachines(CLUSTER, async (machines) => {
      const { client, fields, errors } = await connectToLoaded(machines, name, topic, buildRequest);
      machines.disconnectFromDatabase(leaderOf(machines, topic));
      assert.deepEqual(await send(client, name, fields), errors);
    }));
