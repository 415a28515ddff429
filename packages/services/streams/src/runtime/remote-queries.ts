// The messages with which `range()` reads the partitions of other instances. They are JSON. The application
// transports them, so it also decides on the protocol and the authentication.
//
// Invariant: a query names its partitions, and a response has all of them or none. A task that moves during a
// query is therefore neither missed nor read twice.

import { invalidArgument } from '../arguments.ts';
import { TIME_WINDOW_PREFIXES } from '../operators/time-windows.ts';
import type { Page, PageRequest } from '../state/pages.ts';
import { quoteFailure } from '../streams-error.ts';
import type { Environment } from './environment.ts';

export interface RemoteQuery extends PageRequest {
  readonly application: string;
  readonly store: string;
  readonly partitions: readonly number[];
}

/** The outcome of one attempt of a query. Without a reason, the instance's status explains the failure. */
export type Attempt<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly reason?: string };

/** An instance that hangs loses its tasks, so the query then asks their new owner. */
const MAX_CALL_MS = 5000;

/** Never rejects. */
export async function askInstance(
  { config, clock }: Environment,
  endpoint: string,
  query: RemoteQuery,
  timeoutMs: number,
): Promise<Attempt<Page[]>> {
  const call = new AbortController();
  const timedOut = Promise.withResolvers<never>();
  const timer = clock.setTimer(Math.min(timeoutMs, MAX_CALL_MS), () => {
    timedOut.reject(new Error('it has not responded'));
    call.abort();
  });
  try {
    const text = await Promise.race([
      timedOut.promise,
      config.sendQuery!(endpoint, JSON.stringify(query), call.signal),
    ]);
    const response = JSON.parse(text) as Attempt<Page[]>;
    if (!response.ok) throw new Error('it is not running those tasks');
    if (!response.value.every(({ rows, end }) => Array.isArray(rows) && end > query.from))
      throw new Error('its response is not a result of handleQuery()');
    return response;
  } catch (error) {
    return { ok: false, reason: `cannot query ${endpoint}: ${quoteFailure(error)}` };
  } finally {
    timer.cancel();
  }
}

/** @throws StreamsError INVALID_ARGUMENT */
export function parseQuery(text: string): RemoteQuery {
  try {
    const query = JSON.parse(text) as RemoteQuery;
    const { application, store, from, to, prefixes, partitions } = query;
    const isValid =
      Array.isArray(prefixes) &&
      prefixes.length <= TIME_WINDOW_PREFIXES.length &&
      [application, store, from, to, ...query.prefixes].every((each) => typeof each === 'string') &&
      partitions.every(Number.isSafeInteger) &&
      new Set(partitions).size === partitions.length;
    if (isValid) return query;
  } catch {
    // Reported below.
  }
  throw invalidArgument('handleQuery() needs the text that another instance has passed to `sendQuery`.');
}
