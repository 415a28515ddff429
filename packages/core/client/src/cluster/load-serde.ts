// Waits for a serde that has thrown SerdeNotReadyError, on behalf of a producer or a consumer.
//
// Invariant: a failed load is never reported as SERIALIZATION_FAILED or DESERIALIZATION_FAILED, because the
// record is not at fault.

import { backoff, sleep } from '@moldau/primitives';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { SerdeNotReadyError } from '../serde/serde.ts';
import type { Cluster } from './cluster.ts';

export type SerdeLoadContext = Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>;

export interface SerdeLoadOptions {
  readonly topic: string;
  /** Ends the retries. */
  readonly signal: AbortSignal;
  /** Called for each failure that is retried. */
  readonly onRetry: (error: KafkaError) => void;
}

/**
 * Calls `notReady.load()` until it succeeds or `signal` is aborted. Returns a SERDE_LOAD_FAILED error if it
 * fails permanently. Never rejects.
 */
export async function loadSerde(
  { clock, random, retryBackoff }: SerdeLoadContext,
  notReady: SerdeNotReadyError,
  { topic, signal, onRetry }: SerdeLoadOptions,
): Promise<KafkaError | undefined> {
  for (let failures = 1; !signal.aborted; failures++)
    try {
      await notReady.load();
      break;
    } catch (cause) {
      const retriable = (cause as { retriable?: unknown } | undefined)?.retriable === true;
      const reason = cause instanceof Error ? cause.message : String(cause);
      const error = serdeLoadError(notReady, reason, { topic, retriable, cause });
      if (!retriable) return error;
      onRetry(error);
      await sleep(clock, backoff(retryBackoff, failures, random), signal);
    }
  return undefined;
}

export function serdeLoadError(
  notReady: SerdeNotReadyError,
  reason: string,
  details: { readonly topic: string; readonly retriable: boolean; readonly cause?: unknown },
): KafkaError {
  return clientError('SERDE_LOAD_FAILED', `cannot load ${notReady.resource}: ${reason}`, details);
}

export function isSerdeLoadError(error: unknown): error is KafkaError {
  return error instanceof KafkaError && error.code === 'SERDE_LOAD_FAILED';
}
