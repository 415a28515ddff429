// Detects whether a call originates in a running handler. `close()` waits for handlers, so a handler that
// closes its own consumer would deadlock.
//
//   run ──> handler(record) ──> ... await ... ──> consumer.close()      inside: starts closing and returns
//   SIGTERM ───────────────────────────────────> consumer.close()      outside: waits for the shutdown
//
// Only the async context distinguishes the two cases, so handlers run in an AsyncLocalStorage. Background
// work started by a handler counts as inside only until that handler finishes.

import { AsyncLocalStorage } from 'node:async_hooks';

interface Processing {
  readonly owners: readonly object[];
  readonly outer: Processing | undefined;
  over: boolean;
}

const flow = new AsyncLocalStorage<Processing | undefined>();

/** Runs a handler in a scope that belongs to `owners` (the consumer's source and the client's cluster). */
export async function processing<T>(owners: readonly object[], handler: () => Promise<T>): Promise<T> {
  const mark: Processing = { owners, outer: flow.getStore(), over: false };
  try {
    return await flow.run(mark, handler);
  } finally {
    mark.over = true;
  }
}

/** Returns whether the caller is inside a running handler of `owner`. */
export function isProcessing(owner: object): boolean {
  for (let mark = flow.getStore(); mark !== undefined; mark = mark.outer) {
    if (!mark.over && mark.owners.includes(owner)) return true;
  }
  return false;
}

/** Calls `work` outside any handler scope. */
export function outsideOfHandlers<T>(work: () => T): T {
  return flow.run(undefined, work);
}
