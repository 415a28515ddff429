// Retries a request while the coordinator loads its partition after a restart.
import { setTimeout as delay } from 'node:timers/promises';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';

const LOADING_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]);
const RETRY_MS = 20;
const MAX_ATTEMPTS = 500;

export async function retryWhileLoading<T>(
  send: () => Promise<{ error: number; response: T }>,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const { error, response } = await send();
    if (!LOADING_ERRORS.has(error)) return response;
    if (attempt === MAX_ATTEMPTS) throw new Error(`the coordinator is still unavailable after ${MAX_ATTEMPTS} attempts (error ${error})`);
    await delay(RETRY_MS);
  }
}
