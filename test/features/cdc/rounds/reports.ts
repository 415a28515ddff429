// Runs one query on a replica again and again, as a user's reports would, and checks every result.
//
// Invariant: a wrong result, or an error that no fault explains, fails every later wait and `stop`.
import { waitUntil } from '@moldau/runtime/test-support';
import type { PostgresServer } from '../../../harness/postgres-server.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { type Json, QUERY_WAIT } from '../fixture.ts';

export interface ReportOptions {
  readonly server: PostgresServer;
  readonly database: string;
  /** Returns one row. */
  readonly query: string;
  /** Throws if the row is wrong. */
  readonly check: (row: Json) => void;
  readonly pauseMs: number;
  /** Returns true for an error after which the reports continue in a new session. */
  readonly isExpected?: (error: Error & { readonly code?: string }) => boolean;
}

export class Reports implements AsyncDisposable {
  /** The number of results that were right. */
  count = 0;
  readonly #running: Promise<void>;
  #isStopped = false;
  #failure: Error | undefined;

  constructor(options: ReportOptions) {
    this.#running = this.#run(options).catch((error: Error) => void (this.#failure = error));
  }

  /** @param describe returns the message of a timeout. A new text is progress. */
  async until(
    condition: () => boolean | Promise<boolean>,
    describe = () => String(condition),
  ): Promise<void> {
    const check = (): boolean | Promise<boolean> => {
      if (this.#failure !== undefined) throw this.#failure;
      return condition();
    };
    await waitUntil(check, { ...QUERY_WAIT, intervalMs: 100, message: describe });
  }

  async waitForMore(count: number): Promise<void> {
    const target = this.count + count;
    await this.until(
      () => this.count >= target,
      () => `${this.count} of ${target} reports`,
    );
  }

  async stop(): Promise<void> {
    await this[Symbol.asyncDispose]();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run({ server, database, query, check, pauseMs, isExpected }: ReportOptions): Promise<void> {
    while (!this.#isStopped) {
      try {
        await using client = await server.connect(database);
        while (!this.#isStopped) {
          check((await client.query(query)).rows[0]);
          this.count++;
          if (pauseMs > 0) await stimulusDelay(pauseMs);
        }
      } catch (error) {
        if (isExpected?.(error as Error) !== true) throw error;
        await stimulusDelay(50);
      }
    }
  }
}
