/** A snapshot of a producer's state and counters, for dashboards and troubleshooting. */
export interface ProducerStatus {
  readonly state: 'open' | 'closing' | 'closed';
  /** Bytes of `bufferMemory` that unacknowledged batches use. */
  readonly bufferedBytes: number;
  readonly bufferMemory: number;
  /** Number of records waiting for buffer memory. */
  readonly waitingRecords: number;
  readonly requestsInFlight: number;
  /** Total number of requests sent. `batches`, `records` and `bytes` (compressed) count acknowledged data. */
  readonly requests: number;
  readonly batches: number;
  readonly records: number;
  readonly bytes: number;
  /** Total number of batch retries. `splits` counts batches that were split for being too large. */
  readonly retries: number;
  readonly splits: number;
  readonly failedRecords: number;
}
