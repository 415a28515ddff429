// Decides which targets of a fetch are idle, so that later passes can omit them.
//
// Invariant: a target is idle only if its fetch offset is the high watermark, and it has nothing to report.
// Whatever else holds records back (an open transaction, a byte limit, a quota, a load from object storage)
// leaves the target active, and needs no notification.
import { invariant } from '@moldau/primitives';
import type { Partition } from '../../partition/partition.ts';
import type { BrokerContext } from '../context.ts';
import { hasChanged } from './fetch-response.ts';
import type { FetchTargets } from './fetch-targets.ts';
import { checkTarget, type FetchLimits, type FetchPass, isUrgent, type TargetRead } from './read-targets.ts';

/** Watches the partitions that the pass has read, and sets the idle ones aside. */
export function watchTargets({ reads }: FetchPass, incremental: boolean): void {
  for (const read of reads) {
    const { target } = read;
    const partition = isUrgent(read) ? undefined : read.resolved.partition;
    target.watch(partition);
    if (partition === undefined) continue;
    if (isOutdated(read, partition)) target.wake();
    else if (target.fetchOffset === read.highWatermark && !(incremental && hasChanged(read)))
      target.setIdle();
  }
}

/**
 * For tests: checks that a scan of all targets would return nothing more than a pass over the active ones.
 * @param earlier for a full fetch, the reads that it would return for idle targets, by position
 */
export function verifyIdleTargets(
  broker: BrokerContext,
  targets: FetchTargets,
  limits: FetchLimits,
  earlier: readonly TargetRead[] | undefined,
): void {
  const visited = new Set(targets.changes.active());
  for (const target of targets) {
    if (visited.has(target)) continue;
    const { partition, read } = checkTarget(broker, target, limits);
    invariant(
      partition !== undefined &&
        partition === target.source &&
        target.fetchOffset >= read.highWatermark &&
        !(earlier === undefined ? hasChanged(read) : isOutdated(earlier[target.position]!, partition)),
      'a fetch has omitted a partition that has changed',
    );
  }
}

function isOutdated(read: TargetRead, partition: Partition): boolean {
  return (
    partition.closed ||
    partition.log.offlineError !== undefined ||
    partition.highWatermark !== read.highWatermark ||
    partition.lastStableOffset !== read.lastStableOffset ||
    partition.logStartOffset !== read.logStartOffset
  );
}
