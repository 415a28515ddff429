// Commits resolved offsets, one commit at a time. Calls made while a commit is in flight share the next
// commit.
//
// Invariants:
// - An offset whose commit fails stays uncommitted and is included in the next commit.
// - A failed auto-commit does not interrupt processing.

import type { Consumer as ClientConsumer } from '@moldau/client';

import type { Logger } from './logger.ts';
import type { OffsetTracker, ResolvedOffset } from './offset-ledger.ts';

export interface AutoCommitterDeps {
  readonly consumer: Pick<ClientConsumer, 'commit'>;
  readonly tracker: OffsetTracker;
  readonly logger: Logger;
  readonly onCommitted: (offsets: readonly ResolvedOffset[]) => void;
}

export class AutoCommitter {
  readonly #deps: AutoCommitterDeps;
  #current: Promise<void> | undefined;
  #queued: Promise<void> | undefined;

  constructor(deps: AutoCommitterDeps) {
    this.#deps = deps;
  }

  /** Resolves when the currently resolved offsets have been committed, or the commit has failed. */
  commit(): Promise<void> {
    if (this.#current === undefined) return (this.#current = this.#run());
    this.#queued ??= this.#current.then(() => {
      this.#queued = undefined;
      return (this.#current = this.#run());
    });
    return this.#queued;
  }

  async #run(): Promise<void> {
    const { consumer, tracker, logger, onCommitted } = this.#deps;
    const offsets = tracker.uncommitted();
    try {
      if (offsets.length === 0) return;
      await consumer.commit(offsets);
      tracker.committed(offsets, Date.now());
      onCommitted(offsets);
    } catch (error) {
      logger.warn(`Failed to commit offsets: ${(error as Error).message}`);
    } finally {
      if (this.#queued === undefined) this.#current = undefined;
    }
  }
}
