// The consistent point at which a standby would take over, and what it means for each copied topic. The point
// is stored as JSON.
//
// Invariant: a point applies only to the copies for which it was made, not to later ones with the same name.
import type { PointTopic } from '@moldau/protocol/messages/fetch-point';
import type { MirrorTarget } from '@moldau/protocol/mirror';
import { finding, type Finding, formatTime } from '../finding.ts';

export interface HeldPoint {
  /** By the source's clock, in ms since the Unix epoch. */
  readonly timeMs: number;
  /** Their open transactions count as committed. */
  readonly committingProducerIds: readonly number[];
  /** If true, a group without offsets in the point can be one that the mirror's user may not describe. */
  readonly hasHiddenGroups: boolean;
  readonly topics: ReadonlyMap<string, HeldTopic>;
  /** The other topics that the source or the mirror had. A topic in neither list was created later. */
  readonly outsideTopics: ReadonlySet<string>;
}

export interface HeldTopic extends PointTopic {
  /** The result of `identifyCopy`. */
  readonly copyId: string;
  /** The partitions whose copies have not reached the point. A failover leaves them as they are. */
  readonly outsidePartitions: readonly number[];
}

/** The end offset of each partition at the point, or undefined for a partition outside the point. */
export type PointEnds = readonly (number | undefined)[];

export function findPointEnds(point: HeldPoint, target: MirrorTarget, name: string): PointEnds {
  const { image } = target;
  const topic = point.topics.get(name);
  const copy = image.mirroredTopics.get(name);
  if (copy === undefined) return [];
  const wasWritable = copy.attachedTimestamps !== undefined;
  const isOutside =
    topic === undefined
      ? point.outsideTopics.has(name) || wasWritable
      : topic.copyId !== identifyCopy(image, name);
  const outsidePartitions = new Set(topic?.outsidePartitions);
  return image.topics.get(name)!.partitions.map((_, partition) => {
    if (isOutside || outsidePartitions.has(partition)) return undefined;
    const end = topic?.partitions[partition]?.endOffset ?? 0;
    // With `--durability os`, a power failure can have shortened the copy.
    return (target.openLog(name, partition)?.durableEndOffset ?? end) < end ? undefined : end;
  });
}

/** Returns the findings that tell the operator what a failover of the topics would keep. */
export function describePoint(point: HeldPoint, target: MirrorTarget, topics: readonly string[]): Finding[] {
  const summary = `A failover is like a crash of the source at ${formatTime(point.timeMs)}.`;
  const outside = topics.flatMap((topic) =>
    findPointEnds(point, target, topic).flatMap((end, partition) =>
      end === undefined
        ? describeOutside(topic, partition, 'Its copy is stopped, stalled or incomplete.')
        : [],
    ),
  );
  return [finding('consistent-point', summary), ...outside];
}

export const describeNoPoint = (reason: string): Finding =>
  finding(
    'no-consistent-point',
    `${reason} After a failover, each partition and group can be from another moment, and a transaction ` +
      'can be incomplete.',
  );

export const describeOutside = (topic: string, partition: number, reason: string): Finding =>
  finding('outside-point', `The partition is from another moment than the point. ${reason}`, {
    topic,
    partition,
  });

/** Returns a text that changes when a topic is copied again, or is attached to another mirror. */
export const identifyCopy = ({ topics, mirroredTopics }: MirrorTarget['image'], name: string): string =>
  `${topics.get(name)?.id} ${mirroredTopics.get(name)?.sinceMs}`;

export const formatPoint = ({ topics, outsideTopics, ...rest }: HeldPoint): string =>
  JSON.stringify({ ...rest, topics: [...topics], outsideTopics: [...outsideTopics] });

export function parsePoint(text: string): HeldPoint {
  const stored = JSON.parse(text) as HeldPoint;
  return { ...stored, topics: new Map(stored.topics), outsideTopics: new Set(stored.outsideTopics) };
}
