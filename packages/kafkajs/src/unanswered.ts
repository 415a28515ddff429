import type { KafkaError } from '@moldau/client';

const UNREACHABLE_CODES = new Set(['CONNECTION_FAILED', 'TIMED_OUT']);

/**
 * If every item of a batch request failed because no broker was reachable, throws that one error, as KafkaJS
 * does. @throws KafkaError
 */
export function throwIfUnreachable(results: Iterable<{ readonly error?: KafkaError | undefined }>): void {
  const errors = [...results].map(({ error }) => error);
  if (errors.every((error) => error !== undefined && UNREACHABLE_CODES.has(error.code)) && errors.length > 0)
    throw errors[0]!;
}
