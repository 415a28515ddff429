// The transactional producer of an application, and the errors after which it can retry.

import { seconds, type TransactionalProducer } from '@moldau/client';
import { codeOf, type Environment } from './environment.ts';

/** The space that a batch needs beyond `maxRecordBytes`. */
export const RECORD_OVERHEAD_BYTES = 48 * 1024;
/** After a crash, the open transaction blocks its partitions for this long. */
const TRANSACTION_TIMEOUT_MS = seconds(15);
const BUFFER_BYTES = 16 * 1024 * 1024;

/** The errors that a rebalance, a timeout or another process causes. */
const RECOVERABLE: ReadonlySet<string | undefined> = new Set([
  'ILLEGAL_GENERATION',
  'UNKNOWN_MEMBER_ID',
  'REBALANCE_IN_PROGRESS',
  'GROUP_ID_NOT_FOUND',
  'STALE_MEMBER_EPOCH',
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'UNKNOWN_PRODUCER_ID',
  'TRANSACTION_ABORTABLE',
  'INVALID_TXN_STATE',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'ABORTED',
  'TIMED_OUT',
  'BUFFER_FULL',
]);

export function createProducer(
  { kafka, config }: Environment,
  transactionalId: string,
): TransactionalProducer {
  const maxRequestSize = Math.max(1024 * 1024, config.maxRecordBytes + RECORD_OVERHEAD_BYTES);
  return kafka.producer({
    transactionalId,
    transactionTimeout: TRANSACTION_TIMEOUT_MS,
    compression: config.compression,
    maxRequestSize,
    bufferMemory: Math.max(BUFFER_BYTES, 2 * maxRequestSize),
  });
}

/** Whether a later transaction can succeed after this error. */
export function isRecoverable(error: unknown): boolean {
  return (error as { retriable?: boolean }).retriable === true || RECOVERABLE.has(codeOf(error));
}
