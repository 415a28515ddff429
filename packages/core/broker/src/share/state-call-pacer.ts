// Paces the calls to the share coordinator, because one request can start thousands of them at once.
//
// Invariants:
// - A call starts only if the event loop's time slice has time left after the previous call has started.
import { type CooperativeScheduler, Mutex } from '@moldau/primitives';

export function createPacer(scheduler: Pick<CooperativeScheduler, 'yieldIfNeeded'>) {
  const turns = new Mutex();
  return <Result>(call: () => Promise<Result>): Promise<Result> =>
    turns.run(() => scheduler.yieldIfNeeded(turns)).then(call);
}
