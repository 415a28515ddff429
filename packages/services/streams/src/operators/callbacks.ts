// Checks what the application's callbacks return. Each mistake here would otherwise give wrong results
// without an error.

import { MoldauError } from '@moldau/primitives';

/** The client rejects later timestamps. */
const MAX_TIMESTAMP = 2 ** 52;

/** Returns the result of a synchronous callback, with null in place of undefined. */
export function rejectPromise(result: unknown): unknown {
  if (!(result instanceof Promise)) return result ?? null;
  result.catch(() => {});
  throw new TypeError(
    'the callback returned a promise, but only the callback of mapAsync() may be asynchronous',
  );
}

/** Returns a callback's aggregate. */
export function checkAggregate(result: unknown): unknown {
  if (result !== undefined) return rejectPromise(result);
  throw new TypeError('the callback returned undefined; return the aggregate, or null to delete it');
}

/** Converts a Date or a number to whole milliseconds since the Unix epoch. */
export function toTimestamp(time: unknown): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (typeof ms === 'number' && ms >= 0 && ms <= MAX_TIMESTAMP) return Math.floor(ms);
  const shown = typeof ms === 'number' ? ms : `a value of type ${typeof ms}`;
  throw new MoldauError(
    'INVALID_ARGUMENT',
    `a timestamp must be a Date or the milliseconds since 1970, got ${shown}`,
  );
}
