// Divides the limit on open files between segments and connections. The OS has one limit for both, so a
// connection flood could otherwise starve the log, and many active partitions could starve clients.
//
//     limit = reserve (write-ahead log, metadata, directory listings) + segments + connections
//
// Invariants: the allocations never add up to more than the limit.

/**
 * The write-ahead log has up to 32 active files plus its free files, each opened twice. The other reserved
 * files are short-lived.
 */
const RESERVED_DESCRIPTORS = 160;
/** A segment that is written durably is opened twice. */
const DESCRIPTORS_PER_SEGMENT = 2;
/** More open segments do not improve performance. */
const MAX_SEGMENTS = 1000;
/** Connections get most of the limit, because reopening a segment is cheap and rejecting a client is not. */
const MAX_SEGMENT_FRACTION = 1 / 4;

export interface FileDescriptorBudget {
  /** The maximum number of open segment files. */
  readonly segments: number;
  /** The maximum number of connections per broker. */
  readonly connections: number;
}

/** @param limit the process's limit on open files, or undefined if there is none */
export function allocateFileDescriptors(limit: number | undefined, brokers: number): FileDescriptorBudget {
  if (limit === undefined) return { segments: MAX_SEGMENTS, connections: Infinity };
  const available = Math.max(0, limit - RESERVED_DESCRIPTORS);
  const segments = Math.max(
    1,
    Math.min(MAX_SEGMENTS, Math.floor((available * MAX_SEGMENT_FRACTION) / DESCRIPTORS_PER_SEGMENT)),
  );
  const remaining = available - segments * DESCRIPTORS_PER_SEGMENT;
  return { segments, connections: Math.max(1, Math.floor(remaining / brokers)) };
}
