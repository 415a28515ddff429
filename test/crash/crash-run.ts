// State of one kill test: the records and offsets that were sent and acknowledged. Shared by the writer, the
// committer and the final check.
export interface CrashRun {
  readonly topic: string;
  readonly partitions: number;
  /**
   * Acknowledged offsets, indexed by partition and then by record number. Records are acknowledged in order.
   */
  readonly acknowledged: number[][];
  /** Number of records sent, by partition. */
  readonly sent: number[];
  /** Highest acknowledged commit, by partition. `commitRequested` holds the highest offset requested. */
  readonly committed: number[];
  readonly commitRequested: number[];
  /** Descriptions of violated guarantees. */
  readonly violations: string[];
}

export function newCrashRun(topic: string, partitions: number): CrashRun {
  const zeros = (): number[] => Array.from({ length: partitions }, () => 0);
  return {
    topic,
    partitions,
    acknowledged: Array.from({ length: partitions }, () => []),
    sent: zeros(),
    committed: zeros(),
    commitRequested: zeros(),
    violations: [],
  };
}

/**
 * Returns a record's value: its partition and number, followed by padding whose size depends on the number.
 */
export function recordValue(partition: number, number: number): Buffer {
  const value = Buffer.alloc(16 + ((number * 37) % 500), number & 0xff);
  value.writeInt32BE(partition, 0);
  value.writeInt32BE(number, 4);
  return value;
}
