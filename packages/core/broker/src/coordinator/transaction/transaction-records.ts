// Encodes and decodes the records of `__transaction_state`. They use Kafka's formats, so Kafka's tools can
// read them and Kafka's partitions can be imported.
//
//   key     version int16 (0) | transactional ID
//   value   version int16     | TransactionLogValue     version 0 if `transaction.version` is 0, else 1
//
// A null value is a tombstone. Records with other key versions are ignored.
import {
  newTransactionLogValue,
  transactionLogKey,
  transactionLogValue,
  type TransactionLogValue,
} from '@moldau/protocol/messages/records/transaction-log';
import { DecodeError, Reader } from '@moldau/protocol';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { encode } from '../runtime/record-codec.ts';
import {
  NO_PRODUCER_EPOCH,
  statusNumber,
  TRANSACTION_STATUSES,
  type TransactionMetadata,
} from './transaction-metadata.ts';

const KEY_VERSION = 0;

export type TransactionRecord =
  /** `transaction` is undefined for a tombstone. */
  | {
      readonly kind: 'transaction';
      readonly transactionalId: string;
      readonly transaction: TransactionMetadata | undefined;
    }
  | { readonly kind: 'other'; readonly version: number };

/**
 * Creates the record that stores the transaction.
 * @param transactionVersion the level of the feature `transaction.version`
 */
export const transactionRecord = (
  transaction: TransactionMetadata,
  transactionVersion: number,
): CoordinatorRecord => {
  const version = transactionVersion >= 1 ? 1 : 0;
  return {
    key: encodeKey(transaction.transactionalId),
    value: encode(transactionLogValue, version, version, toLogValue(transaction, transactionVersion)),
  };
};

export const transactionTombstone = (transactionalId: string): CoordinatorRecord => ({
  key: encodeKey(transactionalId),
  value: null,
});

const encodeKey = (transactionalId: string): Uint8Array =>
  encode(transactionLogKey, KEY_VERSION, KEY_VERSION, { transactionalId });

function toLogValue(transaction: TransactionMetadata, transactionVersion: number): TransactionLogValue {
  const { partitions, previousProducerId, nextProducerId, clientTransactionVersion } = transaction;
  return newTransactionLogValue({
    producerId: transaction.producerId,
    producerEpoch: transaction.producerEpoch,
    transactionTimeoutMs: transaction.timeoutMs,
    transactionStatus: statusNumber(transaction.status),
    transactionPartitions:
      transaction.status === 'Empty'
        ? null
        : [...partitions].map(([topic, numbers]) => ({ topic, partitionIds: [...numbers] })),
    transactionLastUpdateTimestampMs: transaction.lastUpdateMs,
    transactionStartTimestampMs: transaction.startMs,
    // As in Kafka, these fields are not stored if `transaction.version` is 0.
    ...(transactionVersion >= 1 ? { previousProducerId, nextProducerId, clientTransactionVersion } : {}),
  });
}

/**
 * Decodes a record.
 * @throws DecodeError if the record is malformed
 */
export function readTransactionRecord(record: CoordinatorRecord): TransactionRecord {
  const key = new Reader(record.key);
  const version = key.int16('version');
  if (version !== KEY_VERSION) return { kind: 'other', version };
  const { transactionalId } = transactionLogKey.decode(key, KEY_VERSION);
  if (record.value === null) return { kind: 'transaction', transactionalId, transaction: undefined };
  const reader = new Reader(record.value);
  const value = transactionLogValue.decode(reader, reader.int16('version'));
  return { kind: 'transaction', transactionalId, transaction: fromLogValue(transactionalId, value) };
}

function fromLogValue(transactionalId: string, value: TransactionLogValue): TransactionMetadata {
  const status = TRANSACTION_STATUSES[value.transactionStatus];
  // Fail on an unknown state, because guessing one could undo a commit or an abort.
  if (status === undefined)
    throw new DecodeError('transactionStatus', `unknown transaction state ${value.transactionStatus}`, 0);
  return {
    transactionalId,
    producerId: value.producerId,
    previousProducerId: value.previousProducerId,
    nextProducerId: value.nextProducerId,
    producerEpoch: value.producerEpoch,
    lastProducerEpoch: NO_PRODUCER_EPOCH,
    timeoutMs: value.transactionTimeoutMs,
    status,
    partitions: new Map(
      (value.transactionPartitions ?? []).map(({ topic, partitionIds }) => [topic, new Set(partitionIds)]),
    ),
    startMs: value.transactionStartTimestampMs,
    lastUpdateMs: value.transactionLastUpdateTimestampMs,
    clientTransactionVersion: value.clientTransactionVersion,
    deadlineMs: undefined,
  };
}
