// Runs an exactly-once source as a series of sessions. Each session starts from the committed offsets, so a
// source recovers from a temporary failure in the same way as from a crash.
//
// Invariant: only a RetriableError starts another session. Any other error fails the task.

import { SupervisedLoop } from '@moldau/client/service';
import type { ConfigDef } from '../config/config-def.ts';
import { RetriableError, type SourceContext } from '../api/connector.ts';
import { errorMessage } from './retry.ts';

export class SourceSessions {
  /** Resolves once the source has been stopped, and rejects with the error that has failed it. */
  readonly ended: Promise<void>;
  readonly #loop: SupervisedLoop;

  /** @param session runs until the context's signal is aborted, and calls `onProgress` while it works */
  constructor(
    context: Pick<SourceContext<ConfigDef>, 'clock' | 'random' | 'logger' | 'signal'>,
    session: (onProgress: () => void) => Promise<void>,
  ) {
    const { clock, random, logger, signal } = context;
    this.#loop = new SupervisedLoop({
      clock,
      random,
      signal,
      retryIf: (error) => error instanceof RetriableError,
      describeError: errorMessage,
      onStalled: (reason) =>
        logger.warn({ event: 'source.retrying', reason }, 'source was interrupted, will retry'),
      onRecovered: () => logger.info({ event: 'source.recovered' }, 'source has recovered'),
    });
    this.ended = this.#loop.repeat(() => session(() => this.#loop.reportProgress()));
  }

  /** Why the last session has ended, until the next one reports progress. */
  get lastError(): string | undefined {
    return this.#loop.status.reason;
  }
}
