// Retries the requests of a scan of the whole cluster. A large cluster needs hundreds of thousands of them,
// so a scan that started again after each failure might never finish.
//
// Invariant: callers send only statements that are safe to repeat.
import { backoff, sleep } from '@moldau/primitives';
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { DatabaseError, MISSING_BUCKET, type Queries } from '@moldau/broker/cluster-storage';
import type { RecoveryContext } from './open-recovery.ts';

const BACKOFF = { initial: 100, max: 10_000 };
/** Long enough for a failover of PostgreSQL. */
const RETRY_MS = 180_000;

export interface RetryingStorage {
  readonly database: Queries;
  readonly objects: Pick<ObjectStore, 'get' | 'list'>;
}

export function retryingStorage({
  database,
  objects = MISSING_BUCKET,
  clock,
  random,
}: RecoveryContext): RetryingStorage {
  async function retry<Result>(request: () => Promise<Result>): Promise<Result> {
    const deadline = clock.monotonic() + RETRY_MS;
    for (let attempt = 1; ; attempt++) {
      try {
        return await request();
      } catch (error) {
        if (!isRetriable(error) || clock.monotonic() >= deadline) throw error;
      }
      await sleep(clock, backoff(BACKOFF, attempt, random));
    }
  }
  return {
    database: { query: (statement, values) => retry(() => database.query(statement, values)) },
    objects: {
      get: (...request) => retry(() => objects.get(...request)),
      list: (...request) => retry(() => objects.list(...request)),
    },
  };
}

function isRetriable(error: unknown): boolean {
  if (error instanceof DatabaseError) return error.code !== 'NON_RETRIABLE';
  return error instanceof ObjectStoreError && error.code === 'UNAVAILABLE';
}
