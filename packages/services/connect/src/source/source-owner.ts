// Keeps a source from running on a drill. A source acknowledges what it has sent, so the original cluster
// would never get those records.
//
// Invariant: a source that has learned the owner epoch is opened again within seconds of a change.

import type { Kafka } from '@moldau/client';
import { RetriableError } from '../api/connector.ts';
import { type OwnerState, rejectDrill, watchOwner } from '../runtime/cluster-recovery.ts';
import type { TaskScope } from '../runtime/task-scope.ts';
import { NotOwnerError } from '../toolkit/not-owner-error.ts';
import { errorMessage, isRejection } from '../toolkit/retry.ts';

export class SourceOwner {
  readonly #kafka: Kafka;
  readonly #scope: TaskScope;
  /** What the source's latest session has learned. */
  #session: { readonly epoch: number | undefined } | undefined;
  #check: Promise<unknown> | undefined;

  constructor(kafka: Kafka, scope: TaskScope) {
    this.#kafka = kafka;
    this.#scope = scope;
    watchOwner(kafka, scope.signal, (state) => this.#onState(state)).catch((error: unknown) =>
      scope.fail(errorMessage(error), error),
    );
  }

  /** @throws RetriableError, or KafkaError if the cluster rejects the request */
  async findEpoch(): Promise<number | undefined> {
    try {
      const epoch = await rejectDrill(this.#kafka, { signal: this.#scope.signal });
      this.#session = { epoch };
      return epoch;
    } catch (cause) {
      if (cause instanceof NotOwnerError || isRejection(cause)) throw cause;
      throw new RetriableError(errorMessage(cause), { cause });
    }
  }

  /**
   * Call it before each record outside a transaction. It rarely sends a request.
   *
   * @throws NotOwnerError or KafkaError
   */
  rejectDrill(): Promise<unknown> {
    return (this.#check ??= rejectDrill(this.#kafka, {}).catch((error: unknown) => {
      this.#check = undefined;
      throw error;
    }));
  }

  #onState(state: OwnerState): void {
    if (state.kind === 'drill') this.#check = undefined;
    if (this.#session === undefined) return;
    if (state.kind === 'drill') this.#interrupt(new NotOwnerError(state.reason));
    else if (state.epoch !== this.#session.epoch)
      this.#interrupt(new RetriableError('The cluster has taken over.'));
  }

  #interrupt(error: RetriableError): void {
    this.#scope.fail(error.message, error);
  }
}
