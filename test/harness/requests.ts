// The requests with which suites and benchmarks prepare and read a real broker. They use the last versions
// that identify topics by name, and timeouts that allow for a busy machine.
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { pollUntil } from './wait.ts';
import type { WireClient } from './wire-client.ts';

export type Sender = Pick<WireClient, 'request'>;

const TIMEOUT_MS = 60_000;
const PRODUCE_VERSION = 12;
const FETCH_VERSION = 12;
const OFFSET_COMMIT_VERSION = 9;

/** Returns the result for each topic. Pass it to `checkErrors`, unless the topics may exist. */
export async function createTopics(
  client: Sender,
  names: readonly string[],
  numPartitions: number,
  topicConfigs: Readonly<Record<string, string>> = {},
) {
  const configs = Object.entries(topicConfigs).map(([name, value]) => ({ name, value }));
  const topics = names.map((name) =>
    newCreatableTopic({ name, numPartitions, replicationFactor: 1, configs }),
  );
  const request = newCreateTopicsRequest({ topics, timeoutMs: TIMEOUT_MS });
  return (await client.request(createTopicsRequest, createTopicsResponse, request)).topics;
}

/** Appends the batch to each of the partitions with acks=all. Returns the result for each. */
export async function produceBatch(
  client: Sender,
  name: string,
  partitions: readonly number[],
  records: Uint8Array,
  { transactionalId = null as string | null, version = PRODUCE_VERSION } = {},
) {
  const topicData = [
    newTopicProduceData({ name, partitionData: partitions.map((index) => ({ index, records })) }),
  ];
  const request = newProduceRequest({ transactionalId, acks: -1, timeoutMs: TIMEOUT_MS, topicData });
  const { responses } = await client.request(produceRequest, produceResponse, request, version);
  return responses[0]!.partitionResponses;
}

/** Reads up to `maxBytes` of a partition, without waiting for records. */
export async function fetchPartition(
  client: Sender,
  topic: string,
  partition: number,
  fetchOffset: number,
  maxBytes: number,
) {
  const partitions = [newFetchPartition({ partition, fetchOffset, partitionMaxBytes: maxBytes })];
  const topics = [newFetchTopic({ topic, partitions })];
  const request = newFetchRequest({ maxWaitMs: 0, minBytes: 0, maxBytes, topics });
  const { responses } = await client.request(fetchRequest, fetchResponse, request, FETCH_VERSION);
  return responses[0]!.partitions[0]!;
}

/** Looks up a coordinator, which also creates its internal topic. Returns the error code. */
export async function findCoordinator(client: Sender, type: 'group' | 'transaction', key: string) {
  const request = newFindCoordinatorRequest({ keyType: type === 'group' ? 0 : 1, coordinatorKeys: [key] });
  const { coordinators } = await client.request(findCoordinatorRequest, findCoordinatorResponse, request);
  return coordinators[0]!.errorCode;
}

export async function waitForCoordinator(client: Sender, type: 'group' | 'transaction', key: string) {
  const find = (): Promise<number> => findCoordinator(client, type, key);
  await pollUntil(`the coordinator of ${key}`, find, (errorCode) => errorCode === ErrorCode.NONE);
}

/** Commits offsets for a group without members. Returns the result for each partition. */
export async function commitOffsets(
  client: Sender,
  groupId: string,
  name: string,
  offsets: readonly (readonly [partition: number, offset: number])[],
) {
  const partitions = offsets.map(([partitionIndex, committedOffset]) =>
    newOffsetCommitRequestPartition({ partitionIndex, committedOffset }),
  );
  const topics = [newOffsetCommitRequestTopic({ name, partitions })];
  const request = newOffsetCommitRequest({ groupId, topics });
  const response = await client.request(
    offsetCommitRequest,
    offsetCommitResponse,
    request,
    OFFSET_COMMIT_VERSION,
  );
  return response.topics[0]!.partitions;
}

/** @throws Error if one of the results has an error code */
export function checkErrors(api: string, results: readonly { readonly errorCode: number }[]): void {
  const failed = results.find(({ errorCode }) => errorCode !== ErrorCode.NONE);
  if (failed !== undefined) throw new Error(`${api} failed with ${errorName(failed.errorCode)}`);
}
