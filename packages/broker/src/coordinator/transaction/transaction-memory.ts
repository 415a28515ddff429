import type { TransactionMetadata } from './transaction.ts';

const TRANSACTION_BYTES = 600;
/** Estimated size of one topic's partition set. */
const TOPIC_BYTES = 240;
const PARTITION_BYTES = 30;

/**
 * Estimates the memory used by a transactional ID, which can be 32 KB long and have any number of partitions.
 */
export function transactionBytes(transaction: TransactionMetadata | undefined): number {
  if (transaction === undefined) return 0;
  let bytes = TRANSACTION_BYTES + transaction.transactionalId.length;
  for (const [topic, partitions] of transaction.partitions)
    bytes += TOPIC_BYTES + topic.length + partitions.size * PARTITION_BYTES;
  return bytes;
}
