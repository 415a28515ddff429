// The source's consistent points that the copy has not reached yet. It decides when one is reached, and does
// no I/O.
//
// Partitions are copied at different speeds, so the copy as a whole is a state that the source never had: it
// can have a payment without its order. A point lists the source's end offsets at one moment:
//
//                 point of 10:00:01   point of 10:00:02   the copy
//   orders-0            40                  45               42
//   payments-0          17                  19               19
//
// This copy has reached the first point, and a failover would return to it. The second is still pending. One
// broken partition must not hold back all others forever, so each partition gets a verdict:
//
//   a partition's copy ...                                          and the point ...
//   has the point's records                                         includes it
//   is stopped, has stalled, or is still outside the held point     leaves it outside
//   got a gap before the point's end, after the point was taken     is dropped
//   is none of these                                                waits
//
// Compaction or deletion after the point can have caused such a gap, so that the copy lacks a record that the
// source had at the point.
//
// Invariant: the limit on the number of points never drops the oldest. A copy that always lags therefore
// still reaches points.
import { InternalLimit, invariant, partitionKey } from '@moldau/primitives';
import type { PointPartition, PointTopic } from '@moldau/protocol/messages/fetch-point';
import type { MirrorTarget } from '@moldau/protocol/mirror';
import { STOPPED_STATES } from '../admin.ts';
import type { CopyProgress } from '../copy/partition-task.ts';
import { type HeldPoint, type HeldTopic, identifyCopy } from './held-point.ts';

const MAX_POINTS = new InternalLimit('mirror.pending-points', 16, [2, 3]);
/** After this time, a partition that makes no progress no longer holds back the others. */
const MAX_STALL_MS = 60_000;

export interface SourcePoint {
  /** The source's process, and its two clocks. */
  readonly processId: string;
  readonly monotonicMs: number;
  readonly timeMs: number;
  readonly stateVersion: string;
  readonly committingProducerIds: readonly number[];
  readonly hasHiddenGroups: boolean;
  readonly topics: ReadonlyMap<string, PointTopic>;
}

export interface CopyView {
  readonly image: MirrorTarget['image'];
  readonly mirror: string;
  readonly held: HeldPoint | undefined;
  /** Whether the mirror should copy a topic that it has not created yet. */
  isSelected(topic: string): boolean;
  findProgress(topic: string, partition: number): CopyProgress | undefined;
}

export interface ReachedPoint {
  readonly source: SourcePoint;
  readonly point: HeldPoint;
  /** The number of selected partitions that are outside the point. */
  readonly missingPartitions: number;
}

interface Request {
  /** By the target's monotonic clock. */
  readonly sentAtMs: number;
  /** The topics that were mirrored then. */
  readonly mirroredTopics: ReadonlyMap<string, unknown>;
  /** The offset of the first gap since then, by `partitionKey`. */
  readonly gaps: Map<string, number>;
}

type PendingPoint = Request & { readonly source: SourcePoint };
type Verdict = 'included' | 'outside' | 'dropped' | 'waiting';

export class PendingPoints {
  /** Oldest first. */
  #points: PendingPoint[] = [];
  /** The request that has no response yet. */
  #request: Request | undefined;
  /** The source's current process, and the monotonic time of its first response. */
  #process = { id: '', sinceMs: 0 };
  /** The latest period in which every request has succeeded. */
  #responding = { sinceMs: 0, untilMs: 0 };

  get oldest(): SourcePoint | undefined {
    return this.#points[0]?.source;
  }

  onRequest(mirroredTopics: ReadonlyMap<string, unknown>, monotonicMs: number): void {
    const hasPreviousFailed = this.#request !== undefined;
    if (hasPreviousFailed) this.#responding = { sinceMs: monotonicMs, untilMs: monotonicMs };
    this.#request = { sentAtMs: monotonicMs, mirroredTopics, gaps: new Map() };
  }

  onResponse(source: SourcePoint, monotonicMs: number): void {
    invariant(this.#request !== undefined, 'a point arrives without a request');
    // A restarted source can have another history.
    if (source.processId !== this.#process.id) {
      this.#process = { id: source.processId, sinceMs: monotonicMs };
      this.#points = [];
    }
    this.#responding.untilMs = this.#request.sentAtMs;
    this.#points.push({ ...this.#request, source });
    this.#request = undefined;
    if (this.#points.length > MAX_POINTS.value) this.#thinOut();
  }

  onGap(key: string, offset: number): void {
    for (const request of [...this.#points, this.#request])
      request?.gaps.set(key, Math.min(offset, request.gaps.get(key) ?? offset));
  }

  clear(): void {
    this.#points = [];
  }

  /** Removes and returns the newest point that the copy has reached. The older ones are removed too. */
  takeReached(view: CopyView): ReachedPoint | undefined {
    for (let index = this.#points.length - 1; index >= 0; index--) {
      const outcome = this.#check(this.#points[index]!, view);
      if (outcome.state === 'dropped') this.#points.splice(index, 1);
      if (outcome.state !== 'reached') continue;
      this.#points.splice(0, index + 1);
      return outcome.reached;
    }
    return undefined;
  }

  /** Removes the point whose neighbors are closest to each other. */
  #thinOut(): void {
    const points = this.#points;
    const spanAround = (index: number): number => points[index + 1]!.sentAtMs - points[index - 1]!.sentAtMs;
    let closest = 1;
    for (let index = 2; index < points.length - 1; index++)
      if (spanAround(index) < spanAround(closest)) closest = index;
    points.splice(closest, 1);
  }

  #check(
    pending: PendingPoint,
    view: CopyView,
  ):
    | { readonly state: 'dropped' | 'waiting' }
    | { readonly state: 'reached'; readonly reached: ReachedPoint } {
    const { image, held } = view;
    const { source } = pending;
    const topics = new Map<string, HeldTopic>();
    let includedPartitions = 0;
    let missingPartitions = 0;
    let isWaiting = false;
    for (const topic of source.topics.values()) {
      const { name, id, partitions } = topic;
      const copy = image.mirroredTopics.get(name);
      if (copy?.mirror !== view.mirror || copy.sourceId !== id || copy.isClosing) {
        if (!view.isSelected(name)) continue;
        const isNew = !image.topics.has(name) && !held?.topics.has(name) && !held?.outsideTopics.has(name);
        if (isNew && !this.#hasStalled(pending, undefined)) return { state: 'waiting' };
        missingPartitions += partitions.length;
        continue;
      }
      const copyId = identifyCopy(image, name);
      const before = held?.topics.get(name);
      const wasTopicOutside = held?.outsideTopics.has(name) === true || (before?.copyId ?? copyId) !== copyId;
      const wereOutside = new Set(wasTopicOutside ? partitions.keys() : before?.outsidePartitions);
      const outsidePartitions: number[] = [];
      for (const [partition, wanted] of partitions.entries()) {
        const gap = pending.gaps.get(partitionKey({ topic: name, partition }));
        const verdict = this.#checkPartition(pending, wanted, view.findProgress(name, partition), gap);
        if (verdict === 'included') includedPartitions += 1;
        else if (verdict === 'outside' || wereOutside.has(partition)) outsidePartitions.push(partition);
        // A point that a gap has spoiled must not keep the place of one that can still be reached.
        else if (verdict === 'waiting' && pending.gaps.size > 0) isWaiting = true;
        else return { state: verdict };
      }
      missingPartitions += outsidePartitions.length;
      topics.set(name, { ...topic, copyId, outsidePartitions });
    }
    // A source that has lost all its data must not replace the last good point.
    if (isWaiting || includedPartitions === 0) return { state: 'waiting' };
    const names = [...source.topics.keys(), ...pending.mirroredTopics.keys()];
    const outsideTopics = new Set(names.filter((name) => !topics.has(name)));
    const { timeMs, committingProducerIds, hasHiddenGroups } = source;
    const point = { timeMs, committingProducerIds, hasHiddenGroups, topics, outsideTopics };
    return { state: 'reached', reached: { source, point, missingPartitions } };
  }

  #checkPartition(
    pending: PendingPoint,
    { isKnown, stableOffset, endOffset }: PointPartition,
    progress: CopyProgress | undefined,
    gap = Infinity,
  ): Verdict {
    if (progress !== undefined) {
      if (STOPPED_STATES.has(progress.state)) return 'outside';
      // A source that was restored can end before the copy, which only a fetch from its process detects.
      const isVerified = progress.verifiedAtMs >= this.#process.sinceMs;
      if (isKnown && isVerified) {
        if (gap < endOffset || progress.compactedBelow > stableOffset) return 'dropped';
        if (progress.durableEndOffset >= endOffset) return 'included';
      }
    }
    return this.#hasStalled(pending, progress) ? 'outside' : 'waiting';
  }

  /** An outage of the whole source is not a stall. */
  #hasStalled({ sentAtMs }: PendingPoint, progress: CopyProgress | undefined): boolean {
    const { sinceMs, untilMs } = this.#responding;
    const waitedMs = untilMs - Math.max(sinceMs, sentAtMs, progress?.verifiedAtMs ?? sentAtMs);
    return progress?.state !== 'running' && waitedMs > MAX_STALL_MS;
  }
}
