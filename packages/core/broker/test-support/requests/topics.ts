// One-line helpers for the most common requests. Each addresses one topic by name, and one partition.
import { concatRecords } from '@moldau/protocol/records';
import type { ErrorCode } from '@moldau/protocol';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreatableTopicConfig,
  newCreateTopicsRequest,
  type CreatableTopicResult,
} from '@moldau/protocol/messages/create-topics';
import {
  deleteTopicsRequest,
  deleteTopicsResponse,
  newDeleteTopicState,
  newDeleteTopicsRequest,
} from '@moldau/protocol/messages/delete-topics';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
  type FetchRequest,
  type FetchResponse,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
  newListOffsetsTopic,
} from '@moldau/protocol/messages/list-offsets';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
  type MetadataResponseTopic,
} from '@moldau/protocol/messages/metadata';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
  type PartitionProduceResponse,
  type ProduceRequest,
} from '@moldau/protocol/messages/produce';
import { recordsIn } from '../batches.ts';
import type { SimulatedBrokers } from '../simulation/run-state.ts';
import type { SimulatedClient } from '../simulation/simulated-client.ts';
import {
  alterDeletedTopicRequest,
  alterDeletedTopicResponse,
} from '@moldau/protocol/messages/alter-deleted-topic';
import {
  describeDeletedTopicsRequest,
  describeDeletedTopicsResponse,
} from '@moldau/protocol/messages/describe-deleted-topics';

/** The last versions that identify topics by name. */
export const PRODUCE_BY_NAME = 12;
const FETCH_BY_NAME = 12;

/** The ListOffsets timestamp for the log start offset. */
const EARLIEST = -2;

export async function createTopic(
  client: SimulatedClient,
  name: string,
  partitions = 1,
  configs: Readonly<Record<string, string>> = {},
  replicationFactor = 1,
): Promise<CreatableTopicResult> {
  const topic = newCreatableTopic({
    name,
    numPartitions: partitions,
    replicationFactor,
    configs: Object.entries(configs).map(([key, value]) => newCreatableTopicConfig({ name: key, value })),
  });
  const response = await client.request(
    createTopicsRequest,
    createTopicsResponse,
    newCreateTopicsRequest({ topics: [topic], timeoutMs: 5000 }),
  );
  return response.topics[0]!;
}

export async function deleteTopic(client: SimulatedClient, name: string): Promise<ErrorCode> {
  const message = newDeleteTopicsRequest({ topics: [newDeleteTopicState({ name })], timeoutMs: 5000 });
  const response = await client.request(deleteTopicsRequest, deleteTopicsResponse, message);
  return response.responses[0]!.errorCode as ErrorCode;
}

export function describeDeleted(client: SimulatedClient, name: string | null = null) {
  return client.request(describeDeletedTopicsRequest, describeDeletedTopicsResponse, { name });
}

export async function alterDeleted(
  client: SimulatedClient,
  action: 'undelete' | 'purge',
  name: string,
  topicId: Uint8Array,
): Promise<ErrorCode> {
  const message = { name, topicId, purge: action === 'purge' };
  return (await client.request(alterDeletedTopicRequest, alterDeletedTopicResponse, message))
    .errorCode as ErrorCode;
}

/** Deletes the topic, and frees its space. */
export async function purgeTopic(client: SimulatedClient, name: string): Promise<ErrorCode> {
  const { topicId } = await describeTopic(client, name);
  return (await deleteTopic(client, name)) || alterDeleted(client, 'purge', name, topicId);
}

/** Returns the topic's metadata without auto-creating it. */
export async function describeTopic(client: SimulatedClient, name: string): Promise<MetadataResponseTopic> {
  const message = newMetadataRequest({
    topics: [newMetadataRequestTopic({ name })],
    allowAutoTopicCreation: false,
  });
  return (await client.request(metadataRequest, metadataResponse, message)).topics[0]!;
}

/** Returns the zero-based index of the broker that leads the partition. */
export async function findLeaderIndex(
  cluster: SimulatedBrokers,
  client: SimulatedClient,
  topic: string,
  partition: number,
): Promise<number> {
  return cluster.indexOf(
    (await describeTopic(client, topic)).partitions.find(
      ({ partitionIndex }) => partitionIndex === partition,
    )!.leaderId,
  );
}

/** Builds a Produce request for one partition. */
export function buildProduceRequest(
  topic: string,
  partition: number,
  records: Uint8Array | null,
  acks = -1,
): ProduceRequest {
  const partitionData = [newPartitionProduceData({ index: partition, records })];
  return newProduceRequest({
    acks,
    timeoutMs: 1000,
    topicData: [newTopicProduceData({ name: topic, partitionData })],
  });
}

export async function produce(
  client: SimulatedClient,
  topic: string,
  records: Uint8Array | null,
  options: {
    readonly partition?: number;
    readonly acks?: number;
    readonly version?: number;
    readonly transactionalId?: string;
  } = {},
): Promise<PartitionProduceResponse> {
  const message = buildProduceRequest(topic, options.partition ?? 0, records, options.acks);
  message.transactionalId = options.transactionalId ?? null;
  const response = await client.request(
    produceRequest,
    produceResponse,
    message,
    options.version ?? PRODUCE_BY_NAME,
  );
  return response.responses[0]!.partitionResponses[0]!;
}

export async function newProducerId(client: SimulatedClient): Promise<number> {
  const message = newInitProducerIdRequest({ transactionalId: null, transactionTimeoutMs: 60_000 });
  return (await client.request(initProducerIdRequest, initProducerIdResponse, message)).producerId;
}

export interface FetchOptions extends Partial<
  Pick<FetchRequest, 'maxWaitMs' | 'minBytes' | 'maxBytes' | 'isolationLevel' | 'rackId'>
> {
  readonly partition?: number;
  readonly partitionMaxBytes?: number;
  readonly currentLeaderEpoch?: number;
  readonly lastFetchedEpoch?: number;
}

/** Builds a sessionless Fetch request for one partition. It does not wait unless `maxWaitMs` is set. */
export function buildFetchRequest(
  topic: string,
  fetchOffset: number,
  options: FetchOptions = {},
): FetchRequest {
  const partition = newFetchPartition({
    partition: options.partition ?? 0,
    fetchOffset,
    partitionMaxBytes: options.partitionMaxBytes ?? 1_048_576,
    currentLeaderEpoch: options.currentLeaderEpoch ?? -1,
    lastFetchedEpoch: options.lastFetchedEpoch ?? -1,
  });
  return newFetchRequest({
    maxWaitMs: options.maxWaitMs ?? 0,
    minBytes: options.minBytes ?? 1,
    maxBytes: options.maxBytes ?? 52_428_800,
    isolationLevel: options.isolationLevel ?? 0,
    rackId: options.rackId ?? '',
    sessionEpoch: -1,
    topics: [newFetchTopic({ topic, partitions: [partition] })],
  });
}

export function sendFetch(
  client: SimulatedClient,
  request: FetchRequest,
  version = FETCH_BY_NAME,
): Promise<FetchResponse> {
  return client.request(fetchRequest, fetchResponse, request, version);
}

export async function fetch(
  client: SimulatedClient,
  topic: string,
  fetchOffset: number,
  options: FetchOptions = {},
): Promise<PartitionData> {
  const response = await sendFetch(client, buildFetchRequest(topic, fetchOffset, options));
  return response.responses[0]!.partitions[0]!;
}

/** Reads all records of a partition, starting at its log start offset. */
export async function readAll(
  client: SimulatedClient,
  topic: string,
  partition = 0,
): Promise<ReturnType<typeof recordsIn>> {
  return (await readUntilError(client, topic, partition)).records;
}

/** Like `readAll`, but also returns the error code of the last fetch. */
export async function readUntilError(
  client: SimulatedClient,
  topic: string,
  partition: number,
): Promise<{ readonly records: ReturnType<typeof recordsIn>; readonly errorCode: number }> {
  const records = [];
  const earliest = newListOffsetsPartition({ partitionIndex: partition, timestamp: EARLIEST });
  const message = newListOffsetsRequest({
    replicaId: -1,
    topics: [newListOffsetsTopic({ name: topic, partitions: [earliest] })],
  });
  const start = (await client.request(listOffsetsRequest, listOffsetsResponse, message)).topics[0]!
    .partitions[0]!;
  let data = await fetch(client, topic, Math.max(0, start.offset), { partition });
  for (;;) {
    const read = recordsIn(concatRecords(data.records));
    if (read.length === 0) return { records, errorCode: data.errorCode };
    records.push(...read);
    data = await fetch(client, topic, records.at(-1)!.offset + 1, { partition });
  }
}
