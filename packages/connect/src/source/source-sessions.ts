// Runs an exactly-once source as a series of sessions. Each session starts from the committed offsets, so a
// source recovers from a temporary failure in the same way as from a crash.
//
// Invariant: only a RetriableError starts another session. Any other error fails the task.

import { backoff, sleep } from '@moldau/primitives';
import type { ConfigDef } from '../config/config-def.ts';
import { RetriableError, type SourceContext } from '../connector.ts';
import { errorMessage } from '../sink/retry.ts';

const BACKOFF = { initial: 100, max: 5000 };

export class SourceSessions {
  /** Resolves once the source has been stopped, and rejects with the error that has failed it. */
  readonly ended: Promise<void>;
  /** Why the last session has ended, until the next one reports progress. */
  lastError: string | undefined;

  /** @param session runs until the context's signal is aborted, and calls `onProgress` while it works */
  constructor(
    context: Pick<SourceContext<ConfigDef>, 'clock' | 'random' | 'logger' | 'signal'>,
    session: (onProgress: () => void) => Promise<void>,
  ) {
    const { clock, random, logger, signal } = context;
    let failures = 0;
    const onProgress = (): void => {
      if (failures > 0) logger.info({ event: 'source.recovered' }, 'source has recovered');
      failures = 0;
      this.lastError = undefined;
    };
    const run = async (): Promise<void> => {
      while (!signal.aborted)
        try {
          await session(onProgress);
        } catch (error) {
          if (signal.aborted) return;
          if (!(error instanceof RetriableError)) throw error;
          const reason = errorMessage(error);
          if (reason !== this.lastError)
            logger.warn({ event: 'source.retrying', reason }, 'source was interrupted, will retry');
          this.lastError = reason;
          await sleep(clock, backoff(BACKOFF, ++failures, random), signal);
        }
    };
    this.ended = run();
  }
}
