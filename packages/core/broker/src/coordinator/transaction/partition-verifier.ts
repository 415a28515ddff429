// Before a partition leader accepts the first batch of a transaction, it checks with the transaction
// coordinator. Older clients add partitions to the transaction themselves, so the leader only verifies that
// they did. For newer clients (Produce v12, TxnOffsetCommit v5), the leader adds the partition (KIP-890).
// This prevents hanging transactions that the coordinator does not know about.
import type { ErrorCode } from '@moldau/protocol';

export interface TransactionPartition {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly topic: string;
  readonly partition: number;
}

export interface PartitionVerifier {
  /**
   * In `verify` mode, checks that the partition is in the producer's ongoing transaction. In `add` mode,
   * durably adds the partition to the transaction.
   * Resolves with NONE or with the error for the client's response. Never rejects. If the coordinator is
   * loading, has moved or is unreachable, the result is NOT_ENOUGH_REPLICAS, which all clients retry (as in
   * Kafka).
   */
  verifyOrAdd(partition: TransactionPartition, mode: 'verify' | 'add'): Promise<ErrorCode>;
}
