// Divides the limit on open files between segments and connections. The OS has one limit for both. Without
// the split, a connection flood could leave no descriptors for the log, and many active partitions could
// leave none for clients.
//     limit = reserve (write-ahead log, metadata, directory listings) + segments + connections
//
// Invariant: the allocations add up to at most the limit, unless the limit is too low for the reserve, one
// segment and one connection per broker.

/**
 * Descriptors reserved for files other than segments. The write-ahead log has up to 32 active files plus
 * spare files, and opens each file twice. The other files are open only briefly.
 */
const RESERVED_DESCRIPTORS = 160;
/** A segment that receives synced writes is opened twice. */
const DESCRIPTORS_PER_SEGMENT = 2;
/** The maximum number of open segments. Keeping more of them open does not improve performance. */
const MAX_SEGMENTS = 1000;
/**
 * The largest fraction of the available descriptors that segments may use. Connections get the rest, because
 * reopening a segment does less harm than rejecting a client.
 */
const MAX_SEGMENT_FRACTION = 1 / 4;

export interface FileDescriptorBudget {
  /** The maximum number of open segment files. */
  readonly segments: number;
  /** The maximum number of connections per broker. */
  readonly connections: number;
}

/** @param limit the process's limit on open files, or undefined if there is none */
export function allocateFileDescriptors(
  limit: number | undefined,
  brokerCount: number,
): FileDescriptorBudget {
  if (limit === undefined) return { segments: MAX_SEGMENTS, connections: Infinity };
  const available = Math.max(0, limit - RESERVED_DESCRIPTORS);
  const segments = Math.max(
    1,
    Math.min(MAX_SEGMENTS, Math.floor((available * MAX_SEGMENT_FRACTION) / DESCRIPTORS_PER_SEGMENT)),
  );
  const remaining = available - segments * DESCRIPTORS_PER_SEGMENT;
  return { segments, connections: Math.max(1, Math.floor(remaining / brokerCount)) };
}
