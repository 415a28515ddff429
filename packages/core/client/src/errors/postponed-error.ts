// The error with which a queue's worker postpones a job that cannot start yet.

/** The handler was not called, so the job uses no attempt. Applications never receive this error. */
export class PostponedError extends Error {
  override readonly name = 'PostponedError';
  /** In milliseconds. */
  readonly delay = 30_000;
}
