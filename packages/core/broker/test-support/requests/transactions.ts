// One-line helpers for transactional producers.
import { errorName } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from '@moldau/protocol/messages/describe-transactions';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import { findCoordinatorRequest, findCoordinatorResponse } from '@moldau/protocol/messages/find-coordinator';
import { initProducerIdRequest, initProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import type { PartitionData } from '@moldau/protocol/messages/fetch';
import {
  batchBaseOffset,
  batchIsControl,
  batchPositions,
  batchProducerId,
  openBatch,
} from '@moldau/protocol/records';
import { sendRequest } from './send-request.ts';
import { testBatch, concatRecords } from '../batches.ts';
import type { SimulatedBrokers } from '../simulation/run-state.ts';
import type { SimulatedClient } from '../simulation/simulated-client.ts';

const TRANSACTION_KEY_TYPE = 1;
const RETRY_BACKOFF_MS = 10;

/** The identity of a transactional producer. */
export interface TestProducer {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Connects to the coordinator of the transactional ID. */
export async function connectToTxnCoordinator(
  cluster: SimulatedBrokers,
  client: SimulatedClient,
  transactionalId: string,
): Promise<SimulatedClient> {
  for (;;) {
    const response = await sendRequest(client, findCoordinatorRequest, findCoordinatorResponse, {
      keyType: TRANSACTION_KEY_TYPE,
      coordinatorKeys: [transactionalId],
    });
    const [found] = response.coordinators;
    if (found?.errorCode === 0) return cluster.connect(cluster.indexOf(found.nodeId));
    await cluster.sleep(RETRY_BACKOFF_MS);
  }
}

export interface InitOptions {
  readonly timeoutMs?: number;
  readonly expected?: { readonly producerId: number; readonly producerEpoch: number };
  readonly version?: number;
}

export async function initProducer(
  coordinator: SimulatedClient,
  transactionalId: string,
  { timeoutMs = 60_000, expected, version }: InitOptions = {},
): Promise<{ readonly error: string; readonly producer: TestProducer }> {
  const fields = {
    transactionalId,
    transactionTimeoutMs: timeoutMs,
    producerId: expected?.producerId ?? -1,
    producerEpoch: expected?.producerEpoch ?? -1,
  };
  const { errorCode, producerId, producerEpoch } = await sendRequest(
    coordinator,
    initProducerIdRequest,
    initProducerIdResponse,
    fields,
    version,
  );
  return { error: errorName(errorCode), producer: { transactionalId, producerId, producerEpoch } };
}

/**
 * NOT_COORDINATOR is included because, in cluster mode, a broker may not know yet that it is the coordinator.
 */
const RETRIABLE_ERRORS = ['CONCURRENT_TRANSACTIONS', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'];

/** Calls InitProducerId, retrying on retriable errors. */
export async function initProducerWithRetry(
  cluster: SimulatedBrokers,
  coordinator: SimulatedClient,
  transactionalId: string,
  options: InitOptions = {},
): Promise<TestProducer> {
  for (;;) {
    const { error, producer } = await initProducer(coordinator, transactionalId, options);
    if (error === 'NONE') return producer;
    if (!RETRIABLE_ERRORS.includes(error)) throw new Error(`InitProducerId failed with ${error}`);
    await cluster.sleep(RETRY_BACKOFF_MS);
  }
}

/** Sends AddPartitionsToTxn v3, the last version that clients use. */
export async function addPartitions(
  coordinator: SimulatedClient,
  producer: TestProducer,
  topic: string,
  partitions: readonly number[],
): Promise<string> {
  const response = await sendRequest(
    coordinator,
    addPartitionsToTxnRequest,
    addPartitionsToTxnResponse,
    {
      v3AndBelowTransactionalId: producer.transactionalId,
      v3AndBelowProducerId: producer.producerId,
      v3AndBelowProducerEpoch: producer.producerEpoch,
      v3AndBelowTopics: [{ name: topic, partitions }],
    },
    3,
  );
  return errorName(response.resultsByTopicV3AndBelow[0]?.resultsByPartition[0]?.partitionErrorCode ?? -1);
}

export async function addOffsets(
  coordinator: SimulatedClient,
  producer: TestProducer,
  groupId: string,
): Promise<string> {
  const { errorCode } = await sendRequest(coordinator, addOffsetsToTxnRequest, addOffsetsToTxnResponse, {
    ...producer,
    groupId,
  });
  return errorName(errorCode);
}

/** @param version 5 bumps the epoch (KIP-890), and 4 does not */
export async function endTransaction(
  coordinator: SimulatedClient,
  producer: TestProducer,
  committed: boolean,
  version = 5,
): Promise<{ readonly error: string; readonly producer: TestProducer }> {
  const response = await sendRequest(
    coordinator,
    endTxnRequest,
    endTxnResponse,
    { ...producer, committed },
    version,
  );
  const { errorCode, producerId, producerEpoch } = response;
  const next = version >= 5 && errorCode === 0 ? { ...producer, producerId, producerEpoch } : producer;
  return { error: errorName(errorCode), producer: next };
}

export async function transactionState(
  coordinator: SimulatedClient,
  transactionalId: string,
): Promise<string> {
  const response = await sendRequest(coordinator, describeTransactionsRequest, describeTransactionsResponse, {
    transactionalIds: [transactionalId],
  });
  const [state] = response.transactionStates;
  return state?.errorCode === 0 ? state.transactionState : errorName(state?.errorCode ?? -1);
}

/** Builds a batch for the producer's transaction. */
export const transactional = (
  values: readonly string[],
  producer: TestProducer,
  baseSequence = 0,
): Uint8Array =>
  testBatch(values, {
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    baseSequence,
    transactional: true,
  });

/**
 * Returns the values that a consumer would deliver from a fetch: no markers and, with `read_committed`, no
 * aborted records.
 */
export const consumedValues = (data: PartitionData): string[] =>
  consumedRecords(data).map(({ value }) => value);

/** Like `consumedValues`, but with offsets. */
export function consumedRecords(data: PartitionData): { readonly offset: number; readonly value: string }[] {
  const bytes = concatRecords(data.records);
  const aborted = [...(data.abortedTransactions ?? [])].toSorted((a, b) => a.firstOffset - b.firstOffset);
  const open = new Set<number>();
  const records: { offset: number; value: string }[] = [];
  for (const at of batchPositions(bytes)) {
    const producerId = batchProducerId(bytes, at);
    while (aborted[0] !== undefined && aborted[0].firstOffset <= batchBaseOffset(bytes, at))
      open.add(aborted.shift()!.producerId);
    if (batchIsControl(bytes, at)) open.delete(producerId);
    else if (!open.has(producerId)) {
      const cursor = openBatch(bytes, at);
      while (cursor.next())
        records.push({ offset: cursor.offset, value: Buffer.from(cursor.value ?? []).toString() });
    }
  }
  return records;
}
