// Creates the broker's fixture: topics, a group with one member, and a transactional ID. Requests that refer
// to them get past the first validation checks.
import { errorName } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreatableTopicConfig,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupRequest,
  newJoinGroupRequestProtocol,
} from '@moldau/protocol/messages/join-group';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import {
  newSyncGroupRequest,
  syncGroupRequest,
  syncGroupResponse,
} from '@moldau/protocol/messages/sync-group';
import { buildBatch } from '@moldau/protocol/records';
import { pollUntil } from '../harness/wait.ts';
import { WireClient } from '../harness/wire-client.ts';

/** A topic with many partitions. */
const WIDE_TOPIC = 'wide';
export const WIDE_PARTITIONS = 500;
/** Number of topics with one partition. */
const KNOWN_TOPICS = 200;
export const FIXTURE_GROUP = 'held';
export const FIXTURE_TRANSACTIONAL_ID = 'held';

export interface BrokerFixture {
  /** The first is WIDE_TOPIC. */
  readonly topics: readonly { readonly name: string; readonly id: Uint8Array }[];
  readonly memberId: string;
  readonly generationId: number;
  readonly producerId: number;
  readonly producerEpoch: number;
}

export async function createFixture(port: number): Promise<BrokerFixture> {
  const client = await WireClient.open(port);
  try {
    return {
      topics: await topics(client),
      ...(await joinGroup(client)),
      ...(await initTransactionalProducer(client)),
    };
  } finally {
    client.close();
  }
}

async function topics(client: WireClient): Promise<BrokerFixture['topics']> {
  const creatable = [
    newCreatableTopic({ name: WIDE_TOPIC, numPartitions: WIDE_PARTITIONS, replicationFactor: 1 }),
    ...Array.from({ length: KNOWN_TOPICS }, (_, index) =>
      newCreatableTopic({ name: `known-${index}`, numPartitions: 1, replicationFactor: 1 }),
    ),
  ];
  const request = newCreateTopicsRequest({ topics: creatable, timeoutMs: 30_000 });
  const response = await client.request(createTopicsRequest, createTopicsResponse, request);
  return response.topics.map(({ name, topicId, errorCode }) => {
    if (errorCode !== 0) throw new Error(`failed to create ${name}: ${errorName(errorCode)}`);
    return { name, id: Uint8Array.from(topicId) };
  });
}

/**
 * Waits for the coordinator, which also creates the internal topic. Key type 0 is a group and 1 is a
 * transactional ID.
 */
async function waitForCoordinator(client: WireClient, keyType: 0 | 1, key: string): Promise<void> {
  const request = newFindCoordinatorRequest({ keyType, coordinatorKeys: [key] });
  await pollUntil(
    `the coordinator of ${key}`,
    () => client.request(findCoordinatorRequest, findCoordinatorResponse, request),
    ({ coordinators }) => coordinators[0]?.errorCode === 0,
  );
}

async function joinGroup(client: WireClient): Promise<{ memberId: string; generationId: number }> {
  await waitForCoordinator(client, 0, FIXTURE_GROUP);
  let memberId = '';
  const joined = await pollUntil(
    'to join a group',
    async () => {
      const request = newJoinGroupRequest({
        groupId: FIXTURE_GROUP,
        // The member sends no heartbeats, so use a timeout that outlasts any run (within
        // group.max.session.timeout.ms).
        sessionTimeoutMs: 1_800_000,
        rebalanceTimeoutMs: 1000,
        memberId,
        protocolType: 'consumer',
        protocols: [newJoinGroupRequestProtocol({ name: 'range', metadata: new Uint8Array(8) })],
      });
      const response = await client.request(joinGroupRequest, joinGroupResponse, request);
      memberId = response.memberId;
      return response;
    },
    ({ errorCode }) => errorCode === 0,
  );
  const sync = newSyncGroupRequest({
    groupId: FIXTURE_GROUP,
    generationId: joined.generationId,
    memberId,
    protocolType: 'consumer',
    protocolName: 'range',
  });
  await client.request(syncGroupRequest, syncGroupResponse, sync);
  return { memberId, generationId: joined.generationId };
}

async function initTransactionalProducer(
  client: WireClient,
): Promise<{ producerId: number; producerEpoch: number }> {
  await waitForCoordinator(client, 1, FIXTURE_TRANSACTIONAL_ID);
  const request = newInitProducerIdRequest({
    transactionalId: FIXTURE_TRANSACTIONAL_ID,
    transactionTimeoutMs: 900_000,
  });
  const { producerId, producerEpoch } = await pollUntil(
    'a transactional producer',
    () => client.request(initProducerIdRequest, initProducerIdResponse, request, 4),
    ({ errorCode }) => errorCode === 0,
  );
  return { producerId, producerEpoch };
}

const MEGABYTE = 1_000_000;

/** Creates a topic. Does nothing if the topic exists. */
export async function createTopic(
  client: WireClient,
  name: string,
  numPartitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  const topic = newCreatableTopic({
    name,
    numPartitions,
    replicationFactor: 1,
    configs: Object.entries(configs).map(([key, value]) => newCreatableTopicConfig({ name: key, value })),
  });
  const request = newCreateTopicsRequest({ topics: [topic], timeoutMs: 30_000 });
  await client.request(createTopicsRequest, createTopicsResponse, request);
}

/** @returns the error code */
export async function produceBatch(
  client: WireClient,
  topic: string,
  index: number,
  records: Uint8Array,
  transactionalId: string | null = null,
): Promise<number> {
  const topicData = [
    newTopicProduceData({ name: topic, partitionData: [newPartitionProduceData({ index, records })] }),
  ];
  const request = newProduceRequest({ transactionalId, acks: -1, timeoutMs: 30_000, topicData });
  const response = await client.request(produceRequest, produceResponse, request, 9);
  return response.responses[0]?.partitionResponses[0]?.errorCode ?? -1;
}

export async function fillTopic(
  port: number,
  name: string,
  partitions: number,
  mbEach: number,
): Promise<void> {
  const client = await WireClient.open(port);
  try {
    await createTopic(client, name, partitions);
    for (let index = 0; index < partitions * mbEach; index++) {
      const value = Buffer.alloc(MEGABYTE, index);
      const records = buildBatch({ records: [{ timestamp: Date.now(), value }] });
      const errorCode = await produceBatch(client, name, index % partitions, records);
      if (errorCode !== 0) throw new Error(`failed to fill ${name}: error ${errorCode}`);
    }
  } finally {
    client.close();
  }
}
