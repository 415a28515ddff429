// Identifies the records that a destination has received from a log that can be rewound. The destination
// stores the log's history as text:
//
//     POSITION BRANCH BRANCH ... epochs=OWNER/WRITER
//
// These are the position after the last record, the offset of each rewind, and the `OwnerEpochs`.
//
// Each rewind of the log starts a generation. With the branches 100 and 80, the offsets before 80 belong to
// generation 0 and the others to generation 2.

export interface GenerationOffset {
  /** The number of earlier rewinds. Default: 0. */
  readonly generation?: number | undefined;
  readonly offset: number;
}

export interface StoredHistory {
  /** The client's text of a log position. */
  readonly position: string;
  readonly branches: readonly number[];
  /** Undefined for Apache Kafka. */
  readonly epochs?: OwnerEpochs | undefined;
}

/** The owner epochs that a destination has seen. They differ from a takeover until the next record. */
export interface OwnerEpochs {
  /** The highest epoch. A cluster with a lower one may change nothing. */
  readonly owner: number;
  /** The epoch of the last record, or -1. Only a cluster with a higher one may lack that record. */
  readonly writer: number;
}

const OFFSETS_PER_GENERATION = 1_000_000_000_000_000n;

/**
 * Returns a number that identifies a record within its partition, and is higher for later records, even if
 * the log was rewound. It is `generation * 10^15 + offset`, so it equals the offset until the first rewind.
 */
export function uniqueOffset({ generation = 0, offset }: GenerationOffset): bigint {
  return BigInt(generation) * OFFSETS_PER_GENERATION + BigInt(offset);
}

export function splitUniqueOffset(unique: bigint): { readonly generation: number; readonly offset: number } {
  return {
    generation: Number(unique / OFFSETS_PER_GENERATION),
    offset: Number(unique % OFFSETS_PER_GENERATION),
  };
}

export function formatHistory({ position, branches, epochs }: StoredHistory): string {
  const suffix = epochs === undefined ? '' : ` epochs=${epochs.owner}/${epochs.writer}`;
  return [position, ...branches].join(' ') + suffix;
}

/** Returns undefined if a branch is invalid. Without a text, the history is that of an unread log. */
export function splitHistory(text = '0/'): StoredHistory | undefined {
  const suffix = / epochs=(\d{1,16})\/(-1|\d{1,16})$/.exec(text);
  const epochs = suffix && { epochs: { owner: Number(suffix[1]), writer: Number(suffix[2]) } };
  const [position = '', ...branches] = text.slice(0, suffix?.index).split(' ');
  const isValid = branches.every((branch) => /^\d{1,15}$/.test(branch));
  return isValid ? { position, branches: branches.map(Number), ...epochs } : undefined;
}
