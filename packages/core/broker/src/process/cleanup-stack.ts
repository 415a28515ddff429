// Collects cleanup steps during startup, and runs them in reverse order at shutdown or if startup fails.
import type { Logger } from '../instrumentation/logger.ts';

export class CleanupStack {
  readonly #logger: Logger;
  readonly #steps: (() => Promise<void>)[] = [];

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  push(step: () => Promise<void>): void {
    this.#steps.push(step);
  }

  /** Runs `work`. If it throws, runs the cleanup steps collected so far and rethrows. */
  async cleanUpOnError<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (error) {
      await this.run().catch((cleanupError: unknown) =>
        this.#logger.error(
          { event: 'broker.cleanup_failed', err: cleanupError },
          'cleanup after a failed startup also failed',
        ),
      );
      throw error;
    }
  }

  /**
   * Runs all steps in reverse order, even if some fail.
   *
   * @throws the error of the failed step, or an AggregateError if several steps failed
   */
  async run(): Promise<void> {
    const failures: unknown[] = [];
    for (const step of this.#steps.splice(0).reverse()) {
      try {
        await step();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length === 1) throw failures[0];
    if (failures.length > 1) throw new AggregateError(failures, 'several components failed to stop');
  }
}
