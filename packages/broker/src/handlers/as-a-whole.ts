// Requests that are decided as a whole: a subscription, an assignment, a filter. They cannot be cut into pieces between which others get their turn, so their
// lists have an end, far beyond what any client sends.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { refusal, type Outcome } from '../settings/outcome.ts';

/** To sort so many names takes some 10 ms. */
export const MAX_WHOLE_ELEMENTS = 20_000;

/** Undefined: no list of the request is too long. */
export function lengthRefusal(request: object): Outcome | undefined {
  for (const [name, list] of Object.entries(request)) {
    if (Array.isArray(list) && list.length > MAX_WHOLE_ELEMENTS)
      return refusal(
        ErrorCode.INVALID_REQUEST,
        `The request has ${list.length} ${name}; ${MAX_WHOLE_ELEMENTS} are taken at most.`,
      );
  }
  return undefined;
}
