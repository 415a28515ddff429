// What can be set about the log of the cluster engine, with the defaults and why they are what they are. Bytes and milliseconds throughout.
import type { TailLimits } from '../tail-memory.ts';

export interface SharedLogSettings extends TailLimits {
  /** A commit carries at most so many bytes of batches into PostgreSQL (twice as many while the store stalls); what is more goes to an object first. */
  readonly inlineMaxBytes: number;
  /** ... and no more than this of one partition. */
  readonly inlinePartitionMaxBytes: number;
  /** PostgreSQL takes no more than this of batches in the long run, but for a few bytes of each commit: all else goes to objects. */
  readonly inlineBytesPerSecond: number;
  /** Commits that lie in the journal are settled when they have so many bytes, which are in memory until then. With three times as many commits wait. */
  readonly settleBytes: number;
  /** So many bytes of them are worth an object. */
  readonly settledObjectBytes: number;
  /** An upload begins as soon as so much waits for one ... */
  readonly objectBytes: number;
  /** ... or no more has come for so long ... */
  readonly uploadLookMs: number;
  /** ... or the one before ended so long ago. */
  readonly uploadWaitMs: number;
  /** When no upload has ended for so long, nothing waits for the store that can do without it. */
  readonly uploadStalledMs: number;
  /** An object takes what waits, but no more than this (a single batch is never split). */
  readonly objectMaxBytes: number;
  /** Uploads under way at a time. */
  readonly maxUploads: number;
  /** Ids of objects that are noted in PostgreSQL ahead of their use. */
  readonly reservedObjects: number;
  /** A reserved id is used within this time, or never: the sweeper takes what is much older. */
  readonly reservationMs: number;
  /** After a failure of PostgreSQL or of the object store: the first pause, which doubles up to the longest. */
  readonly retryMs: number;
  readonly longestRetryMs: number;
  /** What the owner knows of a partition is kept for the next one after so many new bytes ... */
  readonly snapshotBytes: number;
  /** ... or this long after the last time, if there is anything new. */
  readonly snapshotIntervalMs: number;
  /** Memory for what was read from rows and objects. */
  readonly readCacheBytes: number;
  /** Memory for blocks of objects in which batches of many partitions lie mixed. */
  readonly objectBlockBytes: number;
  /** How much is read at first ... */
  readonly firstReadBytes: number;
  /** ... and at a time by those who read on. */
  readonly readAheadBytes: number;
  /** Attempts for a read that fails verification, or whose object a merge has replaced. */
  readonly readAttempts: number;
  /** How often small rows are looked for. */
  readonly mergeIntervalMs: number;
  /** A partition has something to merge when commits have left so many rows. */
  readonly mergeMinRows: number;
  /** Merged rows have at most so many bytes; a merge has all of them in memory. */
  readonly mergedMaxBytes: number;
  /** Settled and merged rows up to this size stay in PostgreSQL: an object for each would cost more. */
  readonly mergedInlineMaxBytes: number;
  /** A log with less that is dirty is not compacted by itself. */
  readonly compactMinBytes: number;
  /** How often each process looks for what nobody needs, on average. */
  readonly sweepIntervalMs: number;
  /** An object that was noted and not committed for so long is given up. */
  readonly intentMs: number;
  /** An object that no row names any more is kept for readers that found one just before. */
  readonly graceMs: number;
  /** What was removed is removed once more: an upload may have been under way. */
  readonly againMs: number;
  /** `log.retention.check.interval.ms`. */
  readonly retentionCheckIntervalMs: number;
  /** A stop waits at most so long for what is under way. */
  readonly closeBudgetMs: number;
}

const KB = 1024;
const MB = 1024 * KB;

export const DEFAULT_SHARED_LOG_SETTINGS: SharedLogSettings = {
  tailMaxBytes: 64 * MB,
  pressureBytes: 64 * MB,
  unwrittenMaxBytes: 256 * MB,
  inlineMaxBytes: 512 * KB,
  inlinePartitionMaxBytes: 512 * KB,
  inlineBytesPerSecond: 16 * MB,
  settleBytes: 8 * MB,
  settledObjectBytes: 1 * MB,
  objectBytes: 4 * MB,
  uploadLookMs: 10,
  uploadWaitMs: 100,
  uploadStalledMs: 2_000,
  objectMaxBytes: 16 * MB,
  maxUploads: 4,
  reservedObjects: 64,
  reservationMs: 600_000,
  retryMs: 20,
  longestRetryMs: 1_000,
  snapshotBytes: 4 * MB,
  snapshotIntervalMs: 10_000,
  readCacheBytes: 64 * MB,
  objectBlockBytes: 32 * MB,
  firstReadBytes: 1 * MB,
  readAheadBytes: 2 * MB,
  readAttempts: 5,
  mergeIntervalMs: 5_000,
  mergeMinRows: 32,
  mergedMaxBytes: 32 * MB,
  mergedInlineMaxBytes: 16 * KB,
  compactMinBytes: 1 * MB,
  sweepIntervalMs: 60_000,
  intentMs: 3_600_000,
  graceMs: 60_000,
  againMs: 3_600_000,
  retentionCheckIntervalMs: 300_000,
  closeBudgetMs: 5_000,
};
