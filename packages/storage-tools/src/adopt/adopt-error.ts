// The errors of `moldau adopt`, which copies Kafka log directories (the source) into a Moldau data directory
// (the target).

/**
 * The reason for an AdoptError:
 * - `SOURCE`: a path is not a Kafka log directory, or was given twice.
 * - `RUNNING`: another process, probably Kafka, holds the directory's lock.
 * - `DAMAGED`: a required source file is corrupt or missing.
 * - `UNSUPPORTED`: the source uses legacy message formats or remote storage.
 * - `INCOMPLETE`: the directories do not contain all partitions of a topic.
 * - `TARGET`: the data directory is in use, has a conflicting topic or lacks free space.
 */
export type AdoptErrorCode = 'SOURCE' | 'RUNNING' | 'DAMAGED' | 'UNSUPPORTED' | 'INCOMPLETE' | 'TARGET';

export class AdoptError extends Error {
  override readonly name = 'AdoptError';
  readonly code: AdoptErrorCode;
  constructor(code: AdoptErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
