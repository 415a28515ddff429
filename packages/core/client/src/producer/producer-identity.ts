// Provides the producer id and epoch for batches, and decides when batches may be sent to a partition. There
// are three kinds of identity:
//
//   none            idempotence is disabled, so batches carry no id
//   idempotent      an id from InitProducerId; a permanently failed batch bumps the epoch (KIP-360)
//   transactional   an id bound to a transactional id; partitions are added to the transaction before use
//
// The sender assigns sequences, and restarts them at 0 whenever the id or epoch changes.
//
// An idempotent producer gets its id from any broker, and bumps its epoch locally:
//
//   no id ──ready()──> InitProducerId ──response──> id, epoch ──renew(false)──> id, epoch + 1
//                        ^  │                          │
//                        └──┴─backoff                  └──renew(true), or epochs exhausted──> no id
//
// Bumping the epoch needs no request. No other producer has this id, and brokers accept a higher epoch that
// starts at sequence 0.
//
// Invariants:
// - The sender calls `ready()` before it sequences a batch. The batch keeps that id and epoch for all
//   retries, unless `renew()` allows resequencing.
// - An old epoch is never used again.
// - If InitProducerId fails with a fatal error, such as a missing ACL, every later send fails. Other
//   non-retriable errors, such as failed authentication, fail only the batches that are waiting for the id.

import { backoff, sleep } from '@moldau/primitives';
import { isRetriable } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import { NO_PRODUCER_EPOCH, NO_PRODUCER_ID } from '@moldau/protocol/records';
import type { Cluster } from '../cluster/cluster.ts';
import { brokerError, KafkaError } from '../errors/kafka-error.ts';

/** The hint for INVALID_PRODUCER_ID_MAPPING. */
export const EXPIRED_ID_HINT: string =
  'The transactional id expired because it was unused for transactional.id.expiration.ms (7 days by ' +
  'default). Run the transaction again. The producer then gets a new producer id.';

export interface IdAndEpoch {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface ProducerIdentity {
  /** The transactional id for Produce requests. */
  readonly transactionalId: string | null;
  /** Whether batches are flagged as transactional. */
  readonly transactional: boolean;
  /** Whether batches carry sequence numbers. False if idempotence is disabled. */
  readonly sequenced: boolean;
  /**
   * The highest Produce version to use, or undefined for no limit. From version 12, producing adds the
   * partition to the transaction implicitly.
   */
  readonly maxProduceVersion?: number | undefined;
  /**
   * The current id and epoch, or undefined before initialization. `NO_PRODUCER_ID` and -1 if idempotence is
   * disabled.
   */
  readonly current: IdAndEpoch | undefined;
  /**
   * Returns whether a batch for this partition can be sent now. If so, `current` is set. If not, this method
   * starts InitProducerId or AddPartitionsToTxn and calls `onReady` later. The sender calls this method for
   * every batch, so it must be cheap.
   *
   * @throws KafkaError if sending is impossible, for example because the producer is fenced or is aborting a
   *   transaction. Waiting batches fail with this error.
   */
  ready(topic: string, partition: number): boolean;
  /** The error of a request for the id or the transaction that is being retried, if any. */
  readonly retriedError?: KafkaError | undefined;
  /** Set by the sender. Called when the result of `ready()` may have changed. */
  onReady: () => void;
  /** Called when a batch is acknowledged. */
  acknowledged(topic: string, partition: number): void;
  /**
   * Called when a batch fails permanently. `mayBeStored` is true if the broker might have stored the batch
   * anyway. In either case, a transactional producer must abort its transaction and needs a new epoch.
   */
  failed(topic: string, partition: number, error: KafkaError, mayBeStored: boolean): void;
  /**
   * Called when a partition's sequence is broken. Returns true if the identity will provide a new epoch, or a
   * new producer id if `newProducerId` is set. Unacknowledged batches can then be resequenced from 0. Returns
   * false if those batches must fail, as in a transaction.
   */
  renew(newProducerId: boolean): boolean;
  /** Returns the error with which `send()` must reject new records, or undefined if they are accepted. */
  sendError(): KafkaError | undefined;
}

const MAX_EPOCH = 32_767;
/**
 * The transaction timeout for InitProducerId. It is ignored without a transactional id, but some brokers
 * require a positive value.
 */
const TRANSACTION_TIMEOUT_MS = 60_000;
const API = { request: initProducerIdRequest, response: initProducerIdResponse };

/**
 * The identity of an idempotent producer. It gets its id from any broker and bumps its epoch locally
 * (KIP-360).
 */
export class IdempotentIdentity implements ProducerIdentity {
  readonly transactionalId = null;
  readonly transactional = false;
  readonly sequenced = true;
  onReady: () => void = () => {};
  retriedError: KafkaError | undefined;
  readonly #cluster: Cluster;
  #current: IdAndEpoch | undefined;
  #initializing = false;
  #sendError: KafkaError | undefined;
  /**
   * The last InitProducerId error that was neither retriable nor fatal. Until `#retryAt`, `ready()` throws
   * this error instead of sending InitProducerId again.
   */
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
    if (this.#failure !== undefined && this.#cluster.clock.monotonic() < this.#retryAt) throw this.#failure;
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
        this.retriedError = undefined;
        this.#failures = 0;
        this.#current = { producerId: message.producerId, producerEpoch: message.producerEpoch };
        this.onReady();
        return;
      }
      throw initError(message.errorCode);
    } catch (error) {
      if (error instanceof KafkaError && error.retriable && !this.#cluster.closed.aborted) {
        this.retriedError = error;
        const delay = backoff(this.#cluster.retryBackoff, failures + 1, this.#cluster.random);
        void sleep(this.#cluster.clock, delay, this.#cluster.closed).then(() =>
          this.#initProducerId(failures + 1),
        );
        return;
      }
      this.#initializing = false;
      this.retriedError = undefined;
      this.#handleInitFailure(
        error instanceof KafkaError
          ? error
          : new KafkaError('UNKNOWN_SERVER_ERROR', { cause: error, fatal: true }),
      );
      this.onReady();
    }
  }

  #handleInitFailure(error: KafkaError): void {
    if (error.fatal || error.code === 'UNSUPPORTED_BY_BROKER' || error.code === 'CLOSED') {
      this.#sendError = error;
      return;
    }
    const { clock, random, retryBackoff } = this.#cluster;
    this.#failure = error;
    this.#retryAt = clock.monotonic() + backoff(retryBackoff, ++this.#failures, random);
  }
}

function initError(errorCode: number): KafkaError {
  return brokerError(errorCode, {
    fatal: !isRetriable(errorCode),
    hint: isRetriable(errorCode)
      ? undefined
      : 'An idempotent producer needs IdempotentWrite on the cluster or Write on any topic. Grant that ' +
        'ACL, or set `idempotent: false`.',
  });
}

const NONE: IdAndEpoch = { producerId: NO_PRODUCER_ID, producerEpoch: NO_PRODUCER_EPOCH };

/**
 * The identity of a non-idempotent producer. Its batches have no id or sequence, so retries may duplicate
 * records.
 */
export function noIdentity(): ProducerIdentity {
  return {
    transactionalId: null,
    transactional: false,
    sequenced: false,
    current: NONE,
    ready: () => true,
    onReady: () => {},
    acknowledged: () => {},
    failed: () => {},
    renew: () => false,
    sendError: () => undefined,
  };
}
