// Some requests must be processed atomically, such as a subscription, an assignment or a filter. They cannot
// be split into chunks, so their arrays are limited to a length far above what any client sends.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { errorOutcome, type Outcome } from '../settings/outcome.ts';

/** Sorting this many names takes about 10 ms. */
export const MAX_UNCHUNKED_ELEMENTS = 20_000;

/** Returns an error if a top-level array of the request is too long, else undefined. */
export function checkArrayLengths(request: object): Outcome | undefined {
  for (const [name, list] of Object.entries(request)) {
    if (Array.isArray(list) && list.length > MAX_UNCHUNKED_ELEMENTS)
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        `The request has ${list.length} ${name}; the limit is ${MAX_UNCHUNKED_ELEMENTS}.`,
      );
  }
  return undefined;
}
