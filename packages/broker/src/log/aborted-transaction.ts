// Aborted transactions, which the log tracks for read_committed consumers.

/**
 * One `.txnindex` entry. The transaction's records are in [firstOffset, lastOffset), interleaved with other
 * records.
 */
export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of the abort marker. */
  readonly lastOffset: number;
  /** The last stable offset immediately after the abort. */
  readonly lastStableOffset: number;
}
