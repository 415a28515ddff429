// Commits resolved offsets, one commit at a time. Calls made while a commit is in flight share the next
// commit.
//
// Invariants:
// - An offset whose commit fails stays uncommitted and is included in the next commit.
// - A failed auto-commit does not interrupt processing.

import type { Consumer as ClientConsumer } from '@moldau/client';

import type { Logger } from './logger.ts';
import type { OffsetLedger, ResolvedOffset } from './offset-ledger.ts';

export interface CommitHooks {
  readonly consumer: Pick<ClientConsumer, 'commit'>;
  readonly ledger: OffsetLedger;
  readonly logger: Logger;
  readonly committed: (offsets: readonly ResolvedOffset[]) => void;
}

export class AutomaticCommits {
  readonly #hooks: CommitHooks;
  #current: Promise<void> | undefined;
  #following: Promise<void> | undefined;

  constructor(hooks: CommitHooks) {
    this.#hooks = hooks;
  }

  /** Resolves when the currently resolved offsets have been committed, or the commit has failed. */
  commit(): Promise<void> {
    if (this.#current === undefined) return (this.#current = this.#run());
    this.#following ??= this.#current.then(() => {
      this.#following = undefined;
      return (this.#current = this.#run());
    });
    return this.#following;
  }

  async #run(): Promise<void> {
    const { consumer, ledger, logger, committed } = this.#hooks;
    const offsets = ledger.uncommitted();
    try {
      if (offsets.length === 0) return;
      await consumer.commit(offsets);
      ledger.committed(offsets, Date.now());
      committed(offsets);
    } catch (error) {
      logger.warn(`Failed to commit offsets: ${(error as Error).message}`);
    } finally {
      if (this.#following === undefined) this.#current = undefined;
    }
  }
}
