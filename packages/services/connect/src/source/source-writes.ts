// Tracks the records and offsets that a source writes to Kafka.
//
// Invariant: a source that has stopped writes nothing, even if it ignores its signal. Otherwise it could
// overwrite the offsets of the task's next owner.

import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { errorMessage, isRetriableKafkaError } from '../toolkit/retry.ts';
import { STALL_AFTER_MS, type TaskScope } from '../runtime/task-scope.ts';

export class SourceWrites {
  readonly #scope: TaskScope;
  #pending = 0;
  /** Since when writes have been waiting without a result from Kafka. A timeout is not a result. */
  #waitingSince: number | undefined;
  /** Why and when the last write failed, if Kafka was unavailable. */
  #unavailable: { readonly reason: string; readonly at: number } | undefined;
  #drained: PromiseWithResolvers<void> | undefined;

  constructor(scope: TaskScope) {
    this.#scope = scope;
  }

  get stallReason(): string | undefined {
    const now = this.#scope.clock.monotonic();
    const hasWork = this.#pending > 0 || now - (this.#unavailable?.at ?? -Infinity) < STALL_AFTER_MS;
    if (!hasWork || now - (this.#waitingSince ?? now) < STALL_AFTER_MS) return undefined;
    const cause = this.#unavailable === undefined ? '.' : `: ${this.#unavailable.reason}`;
    return `No record or offset of the source has been stored for ${STALL_AFTER_MS / 1000} s${cause}`;
  }

  /**
   * @throws ConnectorFailure if the source has stopped, RetriableError if Kafka is unavailable, or any other
   *   error of `write`
   */
  async run<T>(write: () => Promise<T>): Promise<T> {
    const scope = this.#scope;
    if (this.#drained !== undefined || scope.isOver)
      throw new ConnectorFailure('The source has stopped, so it cannot send records or store offsets.');
    this.#pending++;
    this.#waitingSince ??= scope.clock.monotonic();
    let unavailable: string | undefined;
    try {
      return await scope.callRuntime(write);
    } catch (error) {
      if (!isRetriableKafkaError(error)) throw error;
      unavailable = errorMessage(error);
      throw new RetriableError(unavailable, { cause: error });
    } finally {
      this.#finish(unavailable);
    }
  }

  /** Rejects further writes, and resolves when the pending ones have finished. */
  async close(): Promise<void> {
    this.#drained ??= Promise.withResolvers();
    if (this.#pending > 0) await this.#drained.promise;
  }

  #finish(unavailable: string | undefined): void {
    const now = this.#scope.clock.monotonic();
    this.#unavailable = unavailable === undefined ? undefined : { reason: unavailable, at: now };
    if (--this.#pending === 0) this.#drained?.resolve();
    if (unavailable === undefined) this.#waitingSince = this.#pending === 0 ? undefined : now;
  }
}
