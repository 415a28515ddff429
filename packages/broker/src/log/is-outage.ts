// Distinguishes transient storage errors from permanent ones. Callers should retry during a database or
// object storage outage.
import { LogError } from './partition-log.ts';

/** The retriable codes of DatabaseError and ObjectStoreError. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(['UNAVAILABLE', 'UNKNOWN', 'CONFLICT']);

export function isOutage(error: unknown): boolean {
  if (!(error instanceof LogError)) return false;
  return error.code === 'UNAVAILABLE' || TRANSIENT_CODES.has((error.cause as { code?: unknown } | undefined)?.code);
}
