// Implements PartitionVerifier by batching calls into AddPartitionsToTxn requests, like Kafka's
// AddPartitionsToTxnManager.
//
// At most one request is in flight to each remote broker. Calls made meanwhile go into the next request. A
// request to the local broker is sent right after the current event loop tick, so that the coordinator adds
// all partitions of one Produce request with a single `__transaction_state` record.
// Invariant: every call resolves, and resolves with NONE only if the coordinator returned NONE.
import {
  newAddPartitionsToTxnRequest,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
  type AddPartitionsToTxnTransaction,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { ErrorCode } from '@moldau/protocol';
import type { Clock } from '@moldau/runtime';
import type { PartitionVerifier, TransactionPartition } from './partition-verifier.ts';

/** Maximum number of transactions in one request. The others wait for the next request. */
const MAX_TRANSACTIONS_PER_REQUEST = 1_000;
/**
 * Maximum number of pending `verifyOrAdd` calls per broker. Further calls resolve with NOT_ENOUGH_REPLICAS.
 */
const MAX_WAITING = 100_000;

export interface PartitionVerifierOptions {
  readonly clock: Clock;
  readonly brokerId: number;
  /** Returns the ID of the coordinating broker, or undefined if there currently is none. */
  findCoordinator(transactionalId: string): number | undefined;
  addPartitionsToTxn(
    brokerId: number,
    request: AddPartitionsToTxnRequest,
  ): Promise<AddPartitionsToTxnResponse>;
}

type Mode = 'verify' | 'add';

/**
 * The `verifyOrAdd` calls for one producer and mode that are sent together, as one transaction of a request.
 */
interface Batch {
  /** The argument of the first call, which supplies the transactional ID and the producer for the batch. */
  readonly first: TransactionPartition;
  readonly mode: Mode;
  /** The waiting callers, by topic and partition. */
  readonly topics: Map<string, Map<number, ((error: ErrorCode) => void)[]>>;
}

interface BrokerBatches {
  /** The batches that have not been sent, keyed by mode, producer and transactional ID. */
  waiting: Map<string, Batch>;
  pendingCalls: number;
  inFlight: boolean;
}

export class AddPartitionsToTxnManager implements PartitionVerifier {
  readonly #options: PartitionVerifierOptions;
  readonly #brokers = new Map<number, BrokerBatches>();

  constructor(options: PartitionVerifierOptions) {
    this.#options = options;
  }

  verifyOrAdd(partition: TransactionPartition, mode: Mode): Promise<ErrorCode> {
    const brokerId = this.#options.findCoordinator(partition.transactionalId);
    if (brokerId === undefined) return Promise.resolve(ErrorCode.NOT_ENOUGH_REPLICAS);
    let broker = this.#brokers.get(brokerId);
    if (broker === undefined)
      this.#brokers.set(brokerId, (broker = { waiting: new Map(), pendingCalls: 0, inFlight: false }));
    const brokerBatches = broker;
    if (brokerBatches.pendingCalls >= MAX_WAITING) return Promise.resolve(ErrorCode.NOT_ENOUGH_REPLICAS);
    brokerBatches.pendingCalls++;
    const result = new Promise<ErrorCode>((resolve) =>
      addTo(brokerBatches.waiting, partition, mode, resolve),
    );
    this.#flush(brokerId, brokerBatches);
    return result;
  }

  #flush(brokerId: number, broker: BrokerBatches): void {
    if (broker.inFlight || broker.waiting.size === 0) return;
    broker.inFlight = true;
    if (brokerId !== this.#options.brokerId) {
      this.#send(brokerId, broker, () => this.#next(brokerId, broker));
      return;
    }
    this.#options.clock.defer(() => {
      this.#send(brokerId, broker, () => {});
      this.#next(brokerId, broker);
    });
  }

  #next(brokerId: number, broker: BrokerBatches): void {
    broker.inFlight = false;
    this.#flush(brokerId, broker);
  }

  #send(brokerId: number, broker: BrokerBatches, done: () => void): void {
    const batches: Batch[] = [];
    for (const [key, batch] of broker.waiting) {
      if (batches.length === MAX_TRANSACTIONS_PER_REQUEST) break;
      broker.waiting.delete(key);
      batches.push(batch);
    }
    const complete = (getError: (batch: number, topic: string, partition: number) => ErrorCode): void => {
      for (const [index, batch] of batches.entries())
        for (const [topic, partitions] of batch.topics)
          for (const [partition, waiters] of partitions) {
            broker.pendingCalls -= waiters.length;
            for (const resolve of waiters)
              resolve(toProducerError(getError(index, topic, partition), batch.mode));
          }
      done();
    };
    const request = newAddPartitionsToTxnRequest({ transactions: batches.map(toRequestTransaction) });
    this.#options.addPartitionsToTxn(brokerId, request).then(
      (response) => complete(indexErrors(response)),
      () => complete(() => ErrorCode.NETWORK_EXCEPTION),
    );
  }
}

function addTo(
  waiting: Map<string, Batch>,
  partition: TransactionPartition,
  mode: Mode,
  resolve: (error: ErrorCode) => void,
): void {
  const { transactionalId, producerId, producerEpoch, topic } = partition;
  const key = `${mode} ${producerId} ${producerEpoch} ${transactionalId}`;
  let batch = waiting.get(key);
  if (batch === undefined) waiting.set(key, (batch = { first: partition, mode, topics: new Map() }));
  let partitions = batch.topics.get(topic);
  if (partitions === undefined) batch.topics.set(topic, (partitions = new Map()));
  const waiters = partitions.get(partition.partition);
  if (waiters === undefined) partitions.set(partition.partition, [resolve]);
  else waiters.push(resolve);
}

const toRequestTransaction = ({ first, mode, topics }: Batch): AddPartitionsToTxnTransaction => ({
  transactionalId: first.transactionalId,
  producerId: first.producerId,
  producerEpoch: first.producerEpoch,
  verifyOnly: mode === 'verify',
  topics: [...topics].map(([name, partitions]) => ({ name, partitions: [...partitions.keys()] })),
});

/**
 * Returns a function that looks up a partition's error in the response. Transactions are matched by position,
 * because one transactional ID can appear twice with different producers. Moldau brokers preserve the request
 * order.
 */
function indexErrors(
  response: AddPartitionsToTxnResponse,
): (batch: number, topic: string, partition: number) => ErrorCode {
  const errorsByTransaction = response.resultsByTransaction.map(
    ({ topicResults }) =>
      new Map(
        topicResults.map(({ name, resultsByPartition }) => [
          name,
          new Map(
            resultsByPartition.map(({ partitionIndex, partitionErrorCode }) => [
              partitionIndex,
              partitionErrorCode as ErrorCode,
            ]),
          ),
        ]),
      ),
  );
  return (batch, topic, partition) => {
    if (response.errorCode !== ErrorCode.NONE) return response.errorCode as ErrorCode;
    return errorsByTransaction[batch]?.get(topic)?.get(partition) ?? ErrorCode.NETWORK_EXCEPTION;
  };
}

/** Translates the coordinator's error to one that producers can handle. */
function toProducerError(error: ErrorCode, mode: Mode): ErrorCode {
  switch (error) {
    case ErrorCode.PRODUCER_FENCED:
      return ErrorCode.INVALID_PRODUCER_EPOCH;
    case ErrorCode.CONCURRENT_TRANSACTIONS:
      // Only clients that rely on the broker to add partitions (KIP-890) retry CONCURRENT_TRANSACTIONS. Older
      // clients get NOT_ENOUGH_REPLICAS, which they do retry.
      return mode === 'add' ? error : ErrorCode.NOT_ENOUGH_REPLICAS;
    case ErrorCode.NETWORK_EXCEPTION:
    case ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
    case ErrorCode.COORDINATOR_NOT_AVAILABLE:
    case ErrorCode.NOT_COORDINATOR:
      return ErrorCode.NOT_ENOUGH_REPLICAS;
    default:
      return error;
  }
}
