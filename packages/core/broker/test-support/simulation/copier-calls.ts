// The requests of one transactional copier. Each is sent to the right leader or coordinator, resolves to the
// response's error code, and rejects with NoResponseError if there is no response.
import { ErrorCode } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import { initProducerIdRequest, initProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from '@moldau/protocol/messages/txn-offset-commit';
import { sendRequest } from '../requests/send-request.ts';
import { testBatch } from '../batches.ts';
import type { BrokerConnections } from './broker-connections.ts';

/**
 * In V1, the client adds partitions and keeps its epoch. In V2 (KIP-890), the broker adds them and each
 * EndTxn bumps the epoch.
 */
export type TransactionVersion = 'V1' | 'V2';

export interface Producer {
  readonly id: number;
  readonly epoch: number;
}

export const SOURCE = 'source';
export const COPY_GROUP = 'copiers';

interface Versions {
  readonly initProducerId: number;
  readonly produce: number;
  readonly txnOffsetCommit: number;
  readonly endTxn: number;
}

const VERSIONS: Readonly<Record<TransactionVersion, Versions>> = {
  V1: { initProducerId: 4, produce: 11, txnOffsetCommit: 4, endTxn: 4 },
  V2: { initProducerId: 5, produce: 12, txnOffsetCommit: 5, endTxn: 5 },
};
/** The last version in which clients add partitions. */
const ADD_PARTITIONS = 3;
const ADD_OFFSETS = 3;
/** The last version that identifies topics by name. */
const OFFSET_FETCH_BY_NAME = 9;
const PRODUCE_TIMEOUT_MS = 1000;

export class CopierCalls {
  readonly #connections: BrokerConnections;
  readonly #transactionalId: string;
  readonly #versions: Versions;
  #transactionCoordinator: number | undefined;
  #groupCoordinator: number | undefined;

  constructor(
    connections: BrokerConnections,
    transactionalId: string,
    transactionVersion: TransactionVersion,
  ) {
    this.#connections = connections;
    this.#transactionalId = transactionalId;
    this.#versions = VERSIONS[transactionVersion];
  }

  /** Clears the cached leaders and coordinators. */
  invalidateCaches(): void {
    this.#transactionCoordinator = undefined;
    this.#groupCoordinator = undefined;
    this.#connections.invalidateLeaders();
  }

  async initProducerId(transactionTimeoutMs: number): Promise<{ error: number; producer: Producer }> {
    const broker = await this.#coordinator();
    const fields = {
      transactionalId: this.#transactionalId,
      transactionTimeoutMs,
      producerId: -1,
      producerEpoch: -1,
    };
    const { errorCode, producerId, producerEpoch } = await this.#connections.use(broker, (client) =>
      sendRequest(
        client,
        initProducerIdRequest,
        initProducerIdResponse,
        fields,
        this.#versions.initProducerId,
      ),
    );
    return { error: errorCode, producer: { id: producerId, epoch: producerEpoch } };
  }

  async addPartitions(producer: Producer, partitions: readonly string[]): Promise<number> {
    const broker = await this.#coordinator();
    const byTopic = Map.groupBy(partitions.map(parsePartitionName), ({ topic }) => topic);
    const fields = {
      v3AndBelowTransactionalId: this.#transactionalId,
      v3AndBelowProducerId: producer.id,
      v3AndBelowProducerEpoch: producer.epoch,
      v3AndBelowTopics: [...byTopic].map(([name, entries]) => ({
        name,
        partitions: entries.map(({ partition }) => partition),
      })),
    };
    const response = await this.#connections.use(broker, (client) =>
      sendRequest(client, addPartitionsToTxnRequest, addPartitionsToTxnResponse, fields, ADD_PARTITIONS),
    );
    return firstError(
      response.resultsByTopicV3AndBelow.flatMap(({ resultsByPartition }) =>
        resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode),
      ),
    );
  }

  async addOffsets(producer: Producer): Promise<number> {
    const broker = await this.#coordinator();
    const fields = { ...this.#ids(producer), groupId: COPY_GROUP };
    const { errorCode } = await this.#connections.use(broker, (client) =>
      sendRequest(client, addOffsetsToTxnRequest, addOffsetsToTxnResponse, fields, ADD_OFFSETS),
    );
    return errorCode;
  }

  /** @param target `topic/partition` */
  async produce(
    producer: Producer,
    target: string,
    values: readonly string[],
    baseSequence: number,
  ): Promise<number> {
    const { topic, partition } = parsePartitionName(target);
    const leader = await this.#connections.leader(topic, partition);
    const records = testBatch(values, {
      producerId: producer.id,
      producerEpoch: producer.epoch,
      baseSequence,
      transactional: true,
    });
    const fields = {
      transactionalId: this.#transactionalId,
      acks: -1,
      timeoutMs: PRODUCE_TIMEOUT_MS,
      topicData: [{ name: topic, partitionData: [{ index: partition, records }] }],
    };
    const response = await this.#connections.use(leader, (client) =>
      sendRequest(client, produceRequest, produceResponse, fields, this.#versions.produce),
    );
    return response.responses[0]?.partitionResponses[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
  }

  /** @param offsets keyed by source partition */
  async commitOffsets(producer: Producer, offsets: ReadonlyMap<number, number>): Promise<number> {
    const broker = await this.#findGroupCoordinator();
    const partitions = [...offsets].map(([partitionIndex, committedOffset]) => ({
      partitionIndex,
      committedOffset,
      committedMetadata: null,
    }));
    const fields = { ...this.#ids(producer), groupId: COPY_GROUP, topics: [{ name: SOURCE, partitions }] };
    const response = await this.#connections.use(broker, (client) =>
      sendRequest(
        client,
        txnOffsetCommitRequest,
        txnOffsetCommitResponse,
        fields,
        this.#versions.txnOffsetCommit,
      ),
    );
    return firstError(response.topics.flatMap((topic) => topic.partitions.map(({ errorCode }) => errorCode)));
  }

  /**
   * Returns the group's committed offset for a source partition, or -1. The error is UNSTABLE_OFFSET_COMMIT
   * while a transaction may change it.
   */
  async stableOffset(source: number): Promise<{ error: number; offset: number }> {
    const broker = await this.#findGroupCoordinator();
    const fields = {
      groups: [
        {
          groupId: COPY_GROUP,
          memberId: null,
          memberEpoch: -1,
          topics: [{ name: SOURCE, partitionIndexes: [source] }],
        },
      ],
      requireStable: true,
    };
    const { groups } = await this.#connections.use(broker, (client) =>
      sendRequest(client, offsetFetchRequest, offsetFetchResponse, fields, OFFSET_FETCH_BY_NAME),
    );
    const partition = groups[0]?.topics[0]?.partitions[0];
    const error = firstError([
      groups[0]?.errorCode ?? ErrorCode.NONE,
      partition?.errorCode ?? ErrorCode.NONE,
    ]);
    return { error, offset: partition?.committedOffset ?? -1 };
  }

  /** @returns the error code and the producer identity for the next transaction */
  async endTransaction(
    producer: Producer,
    committed: boolean,
  ): Promise<{ error: number; producer: Producer }> {
    const broker = await this.#coordinator();
    const fields = { ...this.#ids(producer), committed };
    const { errorCode, producerId, producerEpoch } = await this.#connections.use(broker, (client) =>
      sendRequest(client, endTxnRequest, endTxnResponse, fields, this.#versions.endTxn),
    );
    const bumped = this.#versions === VERSIONS.V2 && errorCode === ErrorCode.NONE;
    return {
      error: errorCode,
      producer: bumped ? { id: producerId, epoch: producerEpoch } : producer,
    };
  }

  #ids({ id, epoch }: Producer) {
    return { transactionalId: this.#transactionalId, producerId: id, producerEpoch: epoch };
  }

  async #coordinator(): Promise<number> {
    this.#transactionCoordinator ??= await this.#connections.transactionCoordinator(this.#transactionalId);
    return this.#transactionCoordinator;
  }

  async #findGroupCoordinator(): Promise<number> {
    this.#groupCoordinator ??= await this.#connections.coordinator(COPY_GROUP);
    return this.#groupCoordinator;
  }
}

const firstError = (errors: readonly number[]): number =>
  errors.find((error) => error !== ErrorCode.NONE) ?? ErrorCode.NONE;

function parsePartitionName(name: string): { readonly topic: string; readonly partition: number } {
  const [topic = '', partition] = name.split('/');
  return { topic, partition: Number(partition) };
}
