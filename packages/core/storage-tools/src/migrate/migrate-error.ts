// The errors of `moldau migrate`. After an error, the data copied so far is kept, so that the next attempt
// can resume.

/**
 * The reason for a MigrateError:
 * - `IN_USE`: brokers are running on the source or the target.
 * - `INVALID_SOURCE`: the source is empty, or it changed during the migration.
 * - `INVALID_TARGET`: the target holds other data or cannot be written.
 * - `VERIFICATION_FAILED`: the copy does not match the source.
 */
export type MigrateErrorCode = 'IN_USE' | 'INVALID_SOURCE' | 'INVALID_TARGET' | 'VERIFICATION_FAILED';

export class MigrateError extends Error {
  override readonly name = 'MigrateError';
  readonly code: MigrateErrorCode;
  constructor(code: MigrateErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
