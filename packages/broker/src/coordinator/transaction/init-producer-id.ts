// The decisions for InitProducerId, AddPartitionsToTxn, transaction completion and the describe and list
// APIs.
//
// InitProducerId with a transactional ID returns a producer ID and epoch. It fences the previous producer of
// that ID and aborts its open transaction.
import type { DecisionContext } from '../coordinator-shard.ts';
import { fenceProducer } from './end-transaction.ts';
import {
  isEpochExhausted,
  newTransaction,
  NO_PRODUCER_EPOCH,
  NO_TIMEOUT,
  type TransactionMetadata,
} from './transaction.ts';
import { NEEDS_PRODUCER_ID, withoutProducer, type ProducerResult } from './transaction-answer.ts';
import type { TransactionCoordinatorConfig } from './transaction-settings.ts';
import { respondWith, storeTransaction } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';
import { incrementProducerEpoch, replaceProducerId } from './transaction-transitions.ts';

export interface ProducerToInit {
  readonly transactionalId: string;
  readonly timeoutMs: number;
  /** The current ID and epoch of a producer that is recovering from an error (KIP-360). */
  readonly expected: { readonly producerId: number; readonly producerEpoch: number } | undefined;
  /** True if an external coordinator drives the transactions, which then never time out (KIP-939). */
  readonly twoPhaseCommit: boolean;
}

export const isValidTimeout = (timeoutMs: number, { maxTimeoutMs }: TransactionCoordinatorConfig): boolean =>
  timeoutMs > 0 && timeoutMs <= maxTimeoutMs;

/** Responds with a ProducerResult, or with NEEDS_PRODUCER_ID. */
export function initProducerId(
  state: TransactionStateManager,
  context: DecisionContext,
  request: ProducerToInit,
): TransactionDecision {
  const { transactionalId, expected } = request;
  const timeoutMs = request.twoPhaseCommit ? NO_TIMEOUT : request.timeoutMs;
  const existing = state.transaction(transactionalId);
  if (existing === undefined) {
    if (state.isFull) return respondWith(context, withoutProducer('COORDINATOR_NOT_AVAILABLE'));
    const producerId = state.environment.takeProducerId();
    if (producerId === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
    const created = newTransaction(transactionalId, producerId, timeoutMs, context.nowMs);
    return respondWithProducer(state, context, incrementProducerEpoch(created, timeoutMs, undefined, context.nowMs));
  }
  if (expected !== undefined && !isValidProducerId(existing, expected))
    return respondWith(context, withoutProducer('PRODUCER_FENCED'));
  if (isPrepared(existing.status)) return respondWith(context, withoutProducer('CONCURRENT_TRANSACTIONS'));
  if (existing.status === 'Ongoing') {
    // No producer gets this epoch. The client retries and gets the next one.
    const aborted = fenceProducer(state, existing, context.nowMs);
    return aborted === undefined
      ? respondWith(context, NEEDS_PRODUCER_ID)
      : storeTransaction(state, context, aborted, withoutProducer('CONCURRENT_TRANSACTIONS'));
  }
  const hasLatestEpoch = expected === undefined || expected.producerEpoch === existing.producerEpoch;
  if (!isEpochExhausted(existing.producerEpoch) || !hasLatestEpoch)
    return respondWithProducer(state, context, incrementProducerEpoch(existing, timeoutMs, expected?.producerEpoch, context.nowMs));
  const producerId = state.environment.takeProducerId();
  if (producerId === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
  const replaced = replaceProducerId(existing, producerId, timeoutMs, expected !== undefined, context.nowMs);
  return respondWithProducer(state, context, replaced);
}

/** Whether the producer ID is the current one, or the previous one with an exhausted epoch. */
function isValidProducerId(
  existing: TransactionMetadata,
  { producerId, producerEpoch }: { readonly producerId: number; readonly producerEpoch: number },
): boolean {
  return (
    existing.producerEpoch === NO_PRODUCER_EPOCH ||
    producerId === existing.producerId ||
    (producerId === existing.previousProducerId && isEpochExhausted(producerEpoch))
  );
}

function respondWithProducer(
  state: TransactionStateManager,
  context: DecisionContext,
  next: TransactionMetadata | undefined,
): TransactionDecision {
  if (next === undefined) return respondWith(context, withoutProducer('PRODUCER_FENCED'));
  const { producerId, producerEpoch } = next;
  return storeTransaction(state, context, next, { error: 'NONE', producerId, producerEpoch } satisfies ProducerResult);
}
