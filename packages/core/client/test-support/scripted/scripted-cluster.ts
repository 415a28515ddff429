// Scripted brokers with topics and real record batches, for end-to-end producer and consumer tests. Tests
// override individual APIs with `broker(id).on(...)`.
//
//   const cluster = new ScriptedCluster(simulation, { brokers: 2 });
//   cluster.topic('t', [{ leader: 1, epoch: 5 }]);
//   await cluster.listen();
//   const client = cluster.client();
//
// All brokers share each partition's log. Produce performs a simplified version of Kafka's sequence checks.

import { ErrorCode, isZeroUuid, uuidEquals, ZERO_UUID } from '@moldau/protocol';
import {
  newApiVersion,
  newApiVersionsResponse,
  newFinalizedFeatureKey,
  apiVersionsRequest,
  apiVersionsResponse,
} from '@moldau/protocol/messages/api-versions';
import {
  fetchRequest,
  fetchResponse,
  newFetchableTopicResponse,
  newFetchResponse,
  newPartitionData,
  type FetchRequest,
  type FetchResponse,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newCoordinator,
  newFindCoordinatorResponse,
} from '@moldau/protocol/messages/find-coordinator';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdResponse,
} from '@moldau/protocol/messages/init-producer-id';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartitionResponse,
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
} from '@moldau/protocol/messages/list-offsets';
import {
  metadataRequest,
  metadataResponse,
  newMetadataResponse,
  newMetadataResponseBroker,
  newMetadataResponsePartition,
  newMetadataResponseTopic,
} from '@moldau/protocol/messages/metadata';
import {
  newPartitionProduceResponse,
  newProduceResponse,
  newTopicProduceResponse,
  produceRequest,
  produceResponse,
  type PartitionProduceResponse,
} from '@moldau/protocol/messages/produce';
import {
  batchBaseSequence,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  buildBatch,
  concatRecords,
  openBatch,
} from '@moldau/protocol/records';

import type { ClusterOptions } from '../../src/cluster/cluster-options.ts';
import { openCluster, type OpenCluster } from '../../src/cluster/open-cluster.ts';
import type { Release } from './kafka-releases.ts';
import { ScriptedBroker, type ReceivedRequest, type Simulation } from './scripted-broker.ts';

export const METADATA = { request: metadataRequest, response: metadataResponse };
export const PRODUCE = { request: produceRequest, response: produceResponse };
export const FETCH = { request: fetchRequest, response: fetchResponse };
export const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };
export const INIT_PRODUCER_ID = { request: initProducerIdRequest, response: initProducerIdResponse };
export const FIND_COORDINATOR = { request: findCoordinatorRequest, response: findCoordinatorResponse };

export interface ScriptedClusterOptions {
  /** Number of brokers. Default: 1. */
  readonly brokers?: number;
  /** The rack of each broker. Default: none. */
  readonly racks?: readonly string[];
  /** Limits the API versions. Default: all that the codecs support. */
  readonly release?: Release;
  readonly features?: Readonly<Record<string, number>>;
}

export class ScriptedCluster {
  readonly simulation: Simulation;
  readonly brokers: ScriptedBroker[];
  readonly topics = new Map<string, { readonly id: Uint8Array; readonly partitions: ScriptedPartition[] }>();
  /** Id of the broker that coordinates all groups and transactions. */
  coordinator = 1;
  producerIds = 100;
  features: Readonly<Record<string, number>>;
  readonly #options: ScriptedClusterOptions;

  constructor(simulation: Simulation, options: ScriptedClusterOptions = {}) {
    this.simulation = simulation;
    this.#options = options;
    this.features = options.features ?? {};
    this.brokers = Array.from({ length: options.brokers ?? 1 }, (_, index) => this.#broker(index + 1));
  }

  broker(id: number): ScriptedBroker {
    return this.brokers[id - 1]!;
  }

  topic(
    name: string,
    partitions: readonly { readonly leader: number; readonly epoch: number }[],
  ): ScriptedPartition[] {
    const created = partitions.map(({ leader, epoch }) => new ScriptedPartition(leader, epoch));
    const id = this.#supports(METADATA.request.apiKey, 10)
      ? new Uint8Array(16).fill(this.topics.size + 1)
      : ZERO_UUID;
    this.topics.set(name, { id, partitions: created });
    return created;
  }

  async listen(): Promise<this> {
    for (const broker of this.brokers) await broker.listen();
    return this;
  }

  client(options: Partial<ClusterOptions> = {}): OpenCluster {
    const { scheduler, network } = this.simulation;
    const runtime = {
      clock: scheduler.clock,
      random: scheduler.random.fork(),
      network: network.host('client'),
    };
    return openCluster({
      brokers: ['b1:9092'],
      requestTimeout: 5_000,
      connectTimeout: 1_000,
      ...options,
      runtime,
    });
  }

  /** Returns all requests of one API, ordered by broker. */
  requests(api: string): ReceivedRequest[] {
    return this.brokers.flatMap(({ received }) => received.filter((item) => item.api === api));
  }

  find(name: string, id: Uint8Array, partition: number): ScriptedPartition | undefined {
    for (const [topic, item] of this.topics)
      if (topic === name || (!isZeroUuid(id) && uuidEquals(item.id, id))) return item.partitions[partition];
    return undefined;
  }

  /** Builds a Metadata response. */
  metadata(names: readonly string[] | undefined): ReturnType<typeof newMetadataResponse> {
    return newMetadataResponse({
      brokers: this.brokers.map(({ address: { host, port } }, index) =>
        newMetadataResponseBroker({
          nodeId: index + 1,
          host,
          port,
          rack: this.#options.racks?.[index] ?? null,
        }),
      ),
      clusterId: 'scripted',
      controllerId: 1,
      topics: (names ?? [...this.topics.keys()]).map((name) => {
        const topic = this.topics.get(name);
        if (topic === undefined)
          return newMetadataResponseTopic({ name, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION });
        return newMetadataResponseTopic({
          name,
          topicId: topic.id,
          partitions: topic.partitions.map(({ leader, epoch }, partitionIndex) =>
            newMetadataResponsePartition({ partitionIndex, leaderId: leader, leaderEpoch: epoch }),
          ),
        });
      }),
    });
  }

  /** Builds broker `id`'s Fetch response. `transform` can modify each partition's data. */
  fetch(
    id: number,
    request: FetchRequest,
    transform: (data: PartitionData, partition: ScriptedPartition) => PartitionData = (data) => data,
  ): FetchResponse {
    const responses = request.topics.map(({ topic, topicId, partitions }) =>
      newFetchableTopicResponse({
        topic,
        topicId,
        partitions: partitions.map(({ partition: index, fetchOffset }) => {
          const partition = this.find(topic, topicId, index);
          if (partition === undefined || partition.leader !== id)
            return newPartitionData({ partitionIndex: index, errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
          const { end, logStart } = partition;
          const outside = fetchOffset < logStart || fetchOffset > end;
          const data = newPartitionData({
            partitionIndex: index,
            errorCode: outside ? ErrorCode.OFFSET_OUT_OF_RANGE : 0,
            highWatermark: end,
            lastStableOffset: end,
            logStartOffset: logStart,
            records: outside ? null : partition.from(fetchOffset),
          });
          return transform(data, partition);
        }),
      }),
    );
    return newFetchResponse({ responses });
  }

  #supports(apiKey: number, version: number): boolean {
    const { release } = this.#options;
    return release === undefined || (release[apiKey] ?? -1) >= version;
  }

  #broker(id: number): ScriptedBroker {
    const broker = new ScriptedBroker(this.simulation, { host: `b${id}`, port: 9092 });
    const { release } = this.#options;
    return broker
      .on({ request: apiVersionsRequest, response: apiVersionsResponse }, (_, version, reply) => {
        const { apiKeys } = broker.apiVersions();
        const known = newApiVersionsResponse({
          apiKeys:
            release === undefined
              ? apiKeys
              : apiKeys
                  .filter(({ apiKey }) => release[apiKey] !== undefined)
                  .map(({ apiKey, minVersion, maxVersion }) =>
                    newApiVersion({ apiKey, minVersion, maxVersion: Math.min(maxVersion, release[apiKey]!) }),
                  ),
          finalizedFeatures: Object.entries(this.features).map(([name, level]) =>
            newFinalizedFeatureKey({ name, maxVersionLevel: level, minVersionLevel: level }),
          ),
        });
        if (this.#supports(apiVersionsRequest.apiKey, version)) return known;
        // A broker responds in version 0 to an ApiVersions version that it does not support.
        known.errorCode = ErrorCode.UNSUPPORTED_VERSION;
        reply(known, 0);
        return undefined;
      })
      .on(METADATA, ({ topics }) => this.metadata(topics?.map(({ name }) => name ?? '')))
      .on(FIND_COORDINATOR, ({ coordinatorKeys }, version) => {
        const { address } = this.broker(this.coordinator);
        const found = { nodeId: this.coordinator, host: address.host, port: address.port };
        if (version < 4) return newFindCoordinatorResponse(found);
        return newFindCoordinatorResponse({
          coordinators: coordinatorKeys.map((key) => newCoordinator({ key, ...found })),
        });
      })
      .on(INIT_PRODUCER_ID, () =>
        newInitProducerIdResponse({ producerId: this.producerIds++, producerEpoch: 0 }),
      )
      .on(LIST_OFFSETS, ({ topics }, version) =>
        newListOffsetsResponse({
          topics: topics.map(({ name, partitions }) =>
            newListOffsetsTopicResponse({
              name,
              partitions: partitions.map(({ partitionIndex, timestamp }) => {
                const partition = this.find(name, ZERO_UUID, partitionIndex);
                if (partition === undefined || partition.leader !== id)
                  return newListOffsetsPartitionResponse({
                    partitionIndex,
                    errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER,
                  });
                const offset = timestamp === -2 ? partition.logStart : partition.end;
                return newListOffsetsPartitionResponse({
                  partitionIndex,
                  offset,
                  ...(version >= 4 ? { leaderEpoch: partition.epoch } : {}),
                });
              }),
            }),
          ),
        }),
      )
      .on(PRODUCE, ({ topicData, acks }) => {
        const responses = topicData.map(({ name, topicId, partitionData }) =>
          newTopicProduceResponse({
            name,
            topicId,
            partitionResponses: partitionData.map(({ index, records }): PartitionProduceResponse => {
              const partition = this.find(name, topicId, index);
              if (partition === undefined || partition.leader !== id)
                return newPartitionProduceResponse({ index, errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
              return newPartitionProduceResponse({ index, ...partition.produce(concatRecords(records)) });
            }),
          }),
        );
        return acks === 0 ? undefined : newProduceResponse({ responses });
      })
      .on(FETCH, (request, _, reply) => {
        const response = this.fetch(id, request);
        if (hasRecordsOrErrors(response)) return response;
        void this.simulation.sleep(request.maxWaitMs).then(() => reply(this.fetch(id, request)));
        return undefined;
      });
  }
}

export class ScriptedPartition {
  leader: number;
  epoch: number;
  batches: Uint8Array[] = [];
  logStart = 0;
  readonly #producers = new Map<number, { epoch: number; next: number; last: Map<number, number> }>();

  constructor(leader: number, epoch: number) {
    this.leader = leader;
    this.epoch = epoch;
  }

  get end(): number {
    const last = this.batches.at(-1);
    return last === undefined ? this.logStart : batchNextOffset(last, 0);
  }

  /** The values of all records in the log. */
  get values(): string[] {
    return this.batches.flatMap((batch) => {
      const values: string[] = [];
      for (const cursor = openBatch(batch); cursor.next();)
        values.push(Buffer.from(cursor.value ?? []).toString());
      return values;
    });
  }

  /** Appends one batch with these values. */
  write(...values: readonly string[]): this {
    return this.store(
      buildBatch({ records: values.map((value) => ({ timestamp: 1, value: Buffer.from(value) })) }),
    );
  }

  /** Appends a batch in the current leader epoch. */
  store(batch: Uint8Array): this {
    const bytes = new Uint8Array(batch);
    const view = new DataView(bytes.buffer);
    view.setBigInt64(0, BigInt(this.end));
    view.setInt32(12, this.epoch);
    this.batches.push(bytes);
    return this;
  }

  /** Truncates the log at a batch boundary, like an unclean leader election. */
  truncate(offset: number): void {
    this.batches = this.batches.filter((batch) => batchNextOffset(batch, 0) <= offset);
  }

  produce(batch: Uint8Array): { readonly errorCode: number; readonly baseOffset: number } {
    const sequence = batchBaseSequence(batch, 0);
    const baseOffset = this.end;
    if (sequence >= 0) {
      const id = batchProducerId(batch, 0);
      const epoch = batchProducerEpoch(batch, 0);
      const known = this.#producers.get(id);
      const producer = known?.epoch === epoch ? known : { epoch, next: 0, last: new Map<number, number>() };
      if (known !== undefined && epoch < known.epoch)
        return { errorCode: ErrorCode.INVALID_PRODUCER_EPOCH, baseOffset: -1 };
      const stored = producer.last.get(sequence);
      if (stored !== undefined) return { errorCode: 0, baseOffset: stored };
      if (sequence !== producer.next)
        return { errorCode: ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, baseOffset: -1 };
      producer.next += batchRecordCount(batch, 0);
      producer.last.set(sequence, baseOffset);
      this.#producers.set(id, producer);
    }
    this.store(batch);
    return { errorCode: 0, baseOffset };
  }

  /** Returns the log from the batch that contains `offset`. */
  from(offset: number): Uint8Array {
    return Buffer.concat(this.batches.filter((batch) => batchNextOffset(batch, 0) > offset));
  }
}

/** Whether the response has records or errors, so that a broker would send it immediately. */
export function hasRecordsOrErrors({ responses }: FetchResponse): boolean {
  return responses.some(({ partitions }) =>
    partitions.some(({ errorCode, records }) => errorCode !== 0 || concatRecords(records).length > 0),
  );
}
