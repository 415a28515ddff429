// The transactional checks of Produce. Validates transactional requests. Also asks the coordinator to verify
// a transaction before a partition accepts the transaction's first batch (KIP-890).
import { backoff, sleep } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import type { ProduceRequest } from '@moldau/protocol/messages/produce';
import {
  BATCH_MAGIC,
  RECORD_BATCH_OVERHEAD,
  batchIsTransactional,
  batchMagic,
  batchProducerEpoch,
  batchProducerId,
} from '@moldau/protocol/records';
import type { PartitionImage } from '../../metadata-image/image.ts';
import type { TransactionGate } from '../../partition/transaction-verifications.ts';
import { findLeaderPartition } from '../leader-partition.ts';
import type { BrokerContext } from '../context.ts';

/** From this version, clients understand TRANSACTION_ABORTABLE. */
const ABORTABLE_VERSION = 11;
/**
 * From this version (transaction version 2), the broker adds the partition to the transaction. Older clients
 * add it themselves.
 */
const ADDS_PARTITIONS_VERSION = 12;

/**
 * Checks that transactional batches come with a transactional ID and from a single producer. Returns the
 * error for the whole request, or NONE.
 */
export function validateTransactionalRequest(request: ProduceRequest): ErrorCode {
  let producerId: number | undefined;
  let producerEpoch = -1;
  for (const topic of request.topicData) {
    for (const { records } of topic.partitionData) {
      if (records === null || !isTransactional(records)) continue;
      if (request.transactionalId === null) return ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
      const id = batchProducerId(records, 0);
      const epoch = batchProducerEpoch(records, 0);
      if (producerId !== undefined && (producerId !== id || producerEpoch !== epoch))
        return ErrorCode.INVALID_PRODUCER_ID_MAPPING;
      producerId = id;
      producerEpoch = epoch;
    }
  }
  return ErrorCode.NONE;
}

/**
 * The backoff between attempts to verify a transaction while the producer's previous transaction is still
 * completing. The retries take about 127 ms in total, and then the producer gets an error. Kafka retries for
 * 100 ms (`add.partitions.to.txn.retry.backoff.max.ms`).
 */
const BACKOFF = { initial: 1 };
const MAX_RETRIES = 7;

/**
 * Creates the callbacks with which a partition verifies the batch's transaction before appending. Returns
 * undefined if the batch needs no verification.
 */
export function createTransactionGate(
  broker: BrokerContext,
  apiVersion: number,
  transactionalId: string | null,
  records: Uint8Array,
  partition: { readonly topic: string; readonly index: number; readonly image: PartitionImage },
): TransactionGate | undefined {
  if (transactionalId === null || !isTransactional(records)) return undefined;
  const bumpsEpochs = apiVersion >= ADDS_PARTITIONS_VERSION;
  // Verification cannot be disabled for transaction version 2 clients. They rely on the broker to add the
  // partition to the transaction. Without that step, the partition would never get a transaction marker.
  if (!broker.config.transactionPartitionVerification && !bumpsEpochs) return undefined;
  const { topic, index, image } = partition;
  let failures = 0;
  return {
    bumpsEpochs,
    backoff: () =>
      ++failures > MAX_RETRIES ? undefined : sleep(broker.clock, backoff(BACKOFF, failures, broker.random)),
    isLeader: () => {
      const current = findLeaderPartition(broker, topic, index);
      return current.partition !== undefined && current.image.leaderEpoch === image.leaderEpoch;
    },
    verify: async () => {
      const request = {
        transactionalId,
        producerId: batchProducerId(records, 0),
        producerEpoch: batchProducerEpoch(records, 0),
        topic,
        partition: index,
      };
      const error = await broker.partitionVerifier.verifyOrAdd(request, bumpsEpochs ? 'add' : 'verify');
      return toProduceError(error, apiVersion);
    },
  };
}

/**
 * Maps a coordinator error to an error that clients of this Produce version understand. A temporary
 * coordinator error becomes an error that the client retries.
 */
function toProduceError(error: ErrorCode, apiVersion: number): ErrorCode {
  switch (error) {
    case ErrorCode.PRODUCER_FENCED:
      return ErrorCode.INVALID_PRODUCER_EPOCH;
    case ErrorCode.NETWORK_EXCEPTION:
    case ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
    case ErrorCode.COORDINATOR_NOT_AVAILABLE:
    case ErrorCode.NOT_COORDINATOR:
      return ErrorCode.NOT_ENOUGH_REPLICAS;
    case ErrorCode.CONCURRENT_TRANSACTIONS:
      return apiVersion >= ADDS_PARTITIONS_VERSION ? error : ErrorCode.NOT_ENOUGH_REPLICAS;
    case ErrorCode.TRANSACTION_ABORTABLE:
      return apiVersion >= ABORTABLE_VERSION ? error : ErrorCode.INVALID_TXN_STATE;
    default:
      return error;
  }
}

/**
 * Returns true if the first batch is transactional. Inspects only the batch header, which has not been
 * validated yet.
 */
export function isTransactional(records: Uint8Array): boolean {
  return (
    records.length >= RECORD_BATCH_OVERHEAD &&
    batchMagic(records, 0) === BATCH_MAGIC &&
    batchIsTransactional(records, 0) &&
    batchProducerId(records, 0) >= 0
  );
}
