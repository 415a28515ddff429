// Paces the calls to the share coordinator, because one request can start thousands of them at once.
//
// Invariants:
// - A call starts only if the event loop's time slice has time left after the previous call has started.
// - At most MAX_LONG_ID_CALLS calls of groups with long IDs are in flight. Other groups do not wait for them.
import { type CooperativeScheduler, Mutex } from '@moldau/primitives';
import { FairSemaphore } from '../resources/fair-semaphore.ts';

/** Each call hashes, encodes and stores its group's ID, which can have 32,767 bytes. */
const LONG_ID_LENGTH = 1024;
const MAX_LONG_ID_CALLS = 8;

export function createPacer(scheduler: Pick<CooperativeScheduler, 'yieldIfNeeded'>) {
  const longIdCalls = new FairSemaphore(MAX_LONG_ID_CALLS);
  const turns = new Mutex();
  const start = <Result>(call: () => Promise<Result>): Promise<Result> =>
    turns.run(() => scheduler.yieldIfNeeded(turns)).then(call);
  return async <Result>(groupId: string, call: () => Promise<Result>): Promise<Result> => {
    if (groupId.length < LONG_ID_LENGTH) return start(call);
    await longIdCalls.acquire(groupId);
    return start(call).finally(() => longIdCalls.release());
  };
}
