// A transaction marker ends a transaction in one partition. The coordinator sends it in WriteTxnMarkers, and
// the log stores it as a control batch.
//
// Invariant: a marker is written only if its producer epoch is valid, so a late marker never ends a later
// transaction.

export interface TransactionMarker {
  readonly producerId: number;
  /**
   * The producer's epoch. With transaction version 2, the coordinator has already bumped the epoch, so that
   * batches arriving after the marker are fenced (KIP-890).
   */
  readonly producerEpoch: number;
  /**
   * The leader epoch of the coordinator's `__transaction_state` partition. It is used to fence former
   * coordinators.
   */
  readonly coordinatorEpoch: number;
  readonly committed: boolean;
  /**
   * The transaction's `transaction.version`. With versions 0 and 1, the marker may have the same epoch as the
   * transaction's batches. With version 2, the marker's epoch must be higher.
   */
  readonly transactionVersion: number;
}
