// Creates the broker's fixture: topics, a group with one member, and a transactional ID. Requests that refer
// to them get past the first validation checks.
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
  newSyncGroupRequest,
  syncGroupRequest,
  syncGroupResponse,
} from '@moldau/protocol/messages/sync-group';
import { buildBatch } from '@moldau/protocol/records';
import { pollUntil } from '../../harness/wait.ts';
import { WireClient } from '../../harness/wire-client.ts';
import { checkErrors, createTopics, produceBatch, waitForCoordinator } from '../../harness/requests.ts';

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
  using client = await WireClient.open(port);
  const known = Array.from({ length: KNOWN_TOPICS }, (_, index) => `known-${index}`);
  const created = [
    ...(await createTopics(client, [WIDE_TOPIC], WIDE_PARTITIONS)),
    ...(await createTopics(client, known, 1)),
  ];
  checkErrors('CreateTopics', created);
  return {
    topics: created.map(({ name, topicId }) => ({ name, id: Uint8Array.from(topicId) })),
    ...(await joinGroup(client)),
    ...(await initTransactionalProducer(client)),
  };
}

async function joinGroup(client: WireClient): Promise<{ memberId: string; generationId: number }> {
  await waitForCoordinator(client, 'group', FIXTURE_GROUP);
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
  await waitForCoordinator(client, 'transaction', FIXTURE_TRANSACTIONAL_ID);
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

export async function fillTopic(
  port: number,
  name: string,
  partitions: number,
  mbEach: number,
): Promise<void> {
  using client = await WireClient.open(port);
  await createTopics(client, [name], partitions);
  for (let index = 0; index < partitions * mbEach; index++) {
    const records = buildBatch({
      records: [{ timestamp: Date.now(), value: Buffer.alloc(MEGABYTE, index) }],
    });
    checkErrors('Produce', await produceBatch(client, name, [index % partitions], records));
  }
}
