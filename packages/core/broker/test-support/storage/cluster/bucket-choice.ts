// Lets a simulation's seed choose whether the cluster has a bucket: from the start, never, or from midway.
import type { Swarm } from '../../simulation/swarm.ts';

/** The processes of a cluster do not learn of a new bucket at the same time. */
const DELAY_PER_PROCESS = 0.1;

/** Returns the monotonic time from which the cluster uses its bucket: 0, Infinity or `midwayMs`. */
export function chooseBucketFromMs(swarm: Swarm, midwayMs: number): number {
  const choice = swarm.limit<'always' | 'never' | 'midway'>('bucket', 'always', 'never', 'midway');
  return { always: 0, never: Infinity, midway: midwayMs }[choice];
}

/** Returns whether the process with this index uses the bucket at the monotonic time `nowMs`. */
export function usesBucketAt(nowMs: number, bucketFromMs: number, process: number): boolean {
  return nowMs >= bucketFromMs * (1 + DELAY_PER_PROCESS * process);
}
