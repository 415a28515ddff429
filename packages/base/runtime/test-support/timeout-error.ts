// Tells the failures that a slow machine can cause from all others. Only the former may be repeated.
//
// Invariant: a failure that can mean lost, duplicated or wrong data is never a timeout. That includes the
// expiry of a wait for data, because a lost record shows as a wait that never ends.

/** A process or service did not become ready, a command or request overran, or a page did not load. */
export class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}

/** Whether the error is a TimeoutError or a client's request timeout, or has only such causes. */
export function isTimeout(error: unknown): boolean {
  if (error instanceof TimeoutError) return true;
  if (!(error instanceof Error)) return false;
  if (error instanceof SuppressedError) return isTimeout(error.error) && isTimeout(error.suppressed);
  if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(isTimeout);
  return isRequestTimeout(error) || isTimeout(error.cause);
}

/**
 * A broker did not respond to `@moldau/client`, or none was reachable. The client also uses TIMED_OUT for
 * records and jobs that do not arrive, but then it names an offset, or no broker.
 */
function isRequestTimeout(error: Error): boolean {
  const { code, broker, offset } = error as { code?: unknown; broker?: unknown; offset?: unknown };
  return code === 'TIMED_OUT' && offset === undefined && (broker !== undefined || 'waitedMs' in error);
}
