// Detects whether a call originates in a running record handler. `close()` normally waits for handlers, so
// without this check a handler that closes its own consumer would deadlock.
//
//   run ──> handler(record) ──> ... await ... ──> consumer.close()      inside: starts closing and returns
//   SIGTERM ───────────────────────────────────> consumer.close()      outside: waits for the shutdown
//
// Only the async context distinguishes the two cases, so handlers run in an AsyncLocalStorage. Background
// work started by a handler counts as inside only until that handler finishes.

import { AsyncLocalStorage } from 'node:async_hooks';

interface HandlerScope {
  readonly owners: readonly object[];
  readonly outer: HandlerScope | undefined;
  finished: boolean;
}

const handlerScope = new AsyncLocalStorage<HandlerScope | undefined>();

/**
 * Runs a handler in a scope that belongs to `owners` (the consumer's `RecordSource` and the client's
 * `Cluster`).
 */
export async function runInHandlerScope<T>(owners: readonly object[], handler: () => Promise<T>): Promise<T> {
  const scope: HandlerScope = { owners, outer: handlerScope.getStore(), finished: false };
  try {
    return await handlerScope.run(scope, handler);
  } finally {
    scope.finished = true;
  }
}

/** Returns whether the caller is inside a running handler of `owner`. */
export function isInHandler(owner: object): boolean {
  for (let scope = handlerScope.getStore(); scope !== undefined; scope = scope.outer) {
    if (!scope.finished && scope.owners.includes(owner)) return true;
  }
  return false;
}

/** Calls `work` outside any handler scope. */
export function runOutsideHandlers<T>(work: () => T): T {
  return handlerScope.run(undefined, work);
}
