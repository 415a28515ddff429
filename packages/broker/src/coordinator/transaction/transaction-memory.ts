// What a transactional id takes in memory with the partitions of its transaction, as an estimate: an id may have 32 KB, a transaction any partitions.
import type { Transaction } from './transaction.ts';

const TRANSACTION_BYTES = 600;
/** The set of the partitions of one topic. */
const TOPIC_BYTES = 240;
const PARTITION_BYTES = 30;

/** What an id takes in memory, as an estimate. */
export function transactionBytes(transaction: Transaction | undefined): number {
  if (transaction === undefined) return 0;
  let bytes = TRANSACTION_BYTES + transaction.transactionalId.length;
  for (const [topic, partitions] of transaction.partitions)
    bytes += TOPIC_BYTES + topic.length + partitions.size * PARTITION_BYTES;
  return bytes;
}
