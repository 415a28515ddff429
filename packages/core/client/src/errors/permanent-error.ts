// The error with which a handler declares that a retry cannot succeed.

import { MoldauError } from '@moldau/primitives';

/**
 * Throw this error from a `run()` handler to skip the remaining attempts. The record goes to `onFailure`
 * immediately. Its dead letter has the error's message and `cause`.
 *
 *     if (!isValid(job.value.to)) throw new PermanentError(`invalid address ${job.value.to}`);
 */
export class PermanentError extends MoldauError {
  static {
    this.brand('PermanentError');
  }

  override readonly name: string = 'PermanentError';

  constructor(message?: string, options?: ErrorOptions) {
    super('PERMANENT_FAILURE', message, options);
  }
}
