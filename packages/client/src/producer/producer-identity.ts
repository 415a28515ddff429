// Provides the producer id and epoch for batches, and decides when a partition may be sent to. There are
// three kinds:
//
//   none            idempotence is disabled, so batches carry no id
//   idempotent      an id from InitProducerId; a permanently failed batch bumps the epoch (KIP-360)
//   transactional   an id bound to a transactional id; partitions are added to the transaction before use
//
// The sender assigns sequences, and restarts them at 0 whenever the id or epoch changes.
//
// Invariants: the sender calls `ready()` before it sequences a batch. The batch keeps that id and epoch for
// all retries, unless `renew()` allows resequencing.

import type { KafkaError } from '../errors/kafka-error.ts';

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
   * Returns whether a batch for this partition may be sent now, which implies that `current` is set.
   * Otherwise it starts InitProducerId or AddPartitionsToTxn and calls `onReady` later. It is called for
   * every batch, so it must be cheap.
   *
   * @throws KafkaError if sending is impossible, for example when fenced or aborting. Waiting batches fail
   *   with this error.
   */
  ready(topic: string, partition: number): boolean;
  /** Set by the sender. Called when the result of `ready()` may have changed. */
  onReady: () => void;
  /** Called when a batch is acknowledged. */
  acknowledged(topic: string, partition: number): void;
  /**
   * Called when a batch fails permanently. `mayBeStored` is true if the outcome is unknown. A transactional
   * producer must then abort and needs a new epoch.
   */
  failed(topic: string, partition: number, error: KafkaError, mayBeStored: boolean): void;
  /**
   * Called when a partition's sequence is broken. Returns true if a new epoch (or with `newProducerId` a new
   * id) will be provided, so that unacknowledged batches can be resequenced from 0. Returns false if they
   * must fail, as in a transaction.
   */
  renew(newProducerId: boolean): boolean;
  /** Returns the error with which `send()` must reject new records, or undefined if they are accepted. */
  sendError(): KafkaError | undefined;
}
