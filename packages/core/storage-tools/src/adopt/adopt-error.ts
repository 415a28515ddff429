// The errors of `moldau adopt`, which copies Kafka log directories (the source) into a Moldau data directory
// (the target).

/**
 * The reason for an AdoptError:
 * - `INVALID_SOURCE`: a path is not a Kafka log directory, or was given twice.
 * - `SOURCE_LOCKED`: another process, probably Kafka, holds the directory's lock.
 * - `CORRUPT_SOURCE`: a required source file is corrupt or missing.
 * - `UNSUPPORTED`: the source uses legacy message formats or remote storage.
 * - `MISSING_PARTITIONS`: the directories do not contain all partitions of a topic.
 * - `INVALID_TARGET`: the data directory is in use, has a conflicting topic or lacks free space.
 */
export type AdoptErrorCode =
  | 'INVALID_SOURCE'
  | 'SOURCE_LOCKED'
  | 'CORRUPT_SOURCE'
  | 'UNSUPPORTED'
  | 'MISSING_PARTITIONS'
  | 'INVALID_TARGET';

export class AdoptError extends Error {
  override readonly name = 'AdoptError';
  readonly code: AdoptErrorCode;
  constructor(code: AdoptErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
