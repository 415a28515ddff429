// The identity of an idempotent producer. It gets its id from any broker and bumps its epoch locally
// (KIP-360).
//
//   no id ──ready()──> InitProducerId ──response──> id, epoch ──renew(false)──> id, epoch + 1
//                        ^  │                          │
//                        └──┴─backoff                  └──renew(true), or epochs exhausted──> no id
//
// A bump needs no request. No other producer has this id, and brokers accept a higher epoch that starts at
// sequence 0.
//
// Invariants:
// - An old epoch is never used again.
// - A permanent error, such as a missing ACL, fails every send. Other errors, such as failed authentication,
//   fail only the waiting batches.

import { isRetriable } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/generated/init-producer-id.ts';

import type { Cluster } from '../../cluster/cluster.ts';
import { KafkaError, brokerError } from '../../errors/kafka-error.ts';
import { retryDelay } from '../sender/retry-delay.ts';
import type { IdAndEpoch, ProducerIdentity } from '../producer-identity.ts';

const MAX_EPOCH = 32_767;
/** Ignored without a transactional id, but some brokers require a positive value. */
const TRANSACTION_TIMEOUT_MS = 60_000;
const API = { request: initProducerIdRequest, response: initProducerIdResponse };

export class IdempotentIdentity implements ProducerIdentity {
  readonly transactionalId = null;
  readonly transactional = false;
  readonly sequenced = true;
  onReady: () => void = () => {};
  readonly #cluster: Cluster;
  #current: IdAndEpoch | undefined;
  #initializing = false;
  #sendError: KafkaError | undefined;
  /** The last non-fatal error. InitProducerId is not sent again before `#retryAt`. */
  #failure: KafkaError | undefined;
  #failures = 0;
  #retryAt = 0;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  get current(): IdAndEpoch | undefined {
    return this.#current;
  }

  ready(): boolean {
    if (this.#sendError !== undefined) throw this.#sendError;
    if (this.#current !== undefined) return true;
    if (this.#failure !== undefined && this.#cluster.clock.monotonic() < this.#retryAt)
      throw this.#failure;
    if (!this.#initializing) {
      this.#initializing = true;
      void this.#initProducerId(0);
    }
    return false;
  }

  acknowledged(): void {}

  failed(): void {}

  renew(newProducerId: boolean): boolean {
    const current = this.#current;
    if (current === undefined) return true;
    const { producerId, producerEpoch } = current;
    this.#current =
      newProducerId || producerEpoch >= MAX_EPOCH
        ? undefined
        : { producerId, producerEpoch: producerEpoch + 1 };
    return true;
  }

  sendError(): KafkaError | undefined {
    return this.#sendError;
  }

  async #initProducerId(failures: number): Promise<void> {
    try {
      const { message } = await this.#cluster.request(
        'any',
        API,
        newInitProducerIdRequest({ transactionalId: null, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }),
      );
      if (message.errorCode === 0) {
        this.#initializing = false;
        this.#failure = undefined;
        this.#failures = 0;
        this.#current = { producerId: message.producerId, producerEpoch: message.producerEpoch };
        this.onReady();
        return;
      }
      throw initError(message.errorCode);
    } catch (error) {
      if (error instanceof KafkaError && error.retriable && !this.#cluster.closed.aborted) {
        const delay = retryDelay(failures, this.#cluster.retryBackoff, this.#cluster.random);
        this.#cluster.clock.setTimer(delay, () => void this.#initProducerId(failures + 1));
        return;
      }
      this.#initializing = false;
      this.#failed(
        error instanceof KafkaError
          ? error
          : new KafkaError('UNKNOWN_SERVER_ERROR', { cause: error, fatal: true }),
      );
      this.onReady();
    }
  }

  #failed(error: KafkaError): void {
    if (error.fatal || error.code === 'UNSUPPORTED_BY_BROKER' || error.code === 'CLOSED') {
      this.#sendError = error;
      return;
    }
    const { clock, random, retryBackoff } = this.#cluster;
    this.#failure = error;
    this.#retryAt = clock.monotonic() + retryDelay(this.#failures++, retryBackoff, random);
  }
}

function initError(errorCode: number): KafkaError {
  return brokerError(errorCode, {
    fatal: !isRetriable(errorCode),
    hint: isRetriable(errorCode)
      ? undefined
      : 'An idempotent producer needs IdempotentWrite on the cluster or Write on any topic. Grant that ' + 'ACL, or set `idempotent: false`.',
  });
}
