// Returns the closing topics of a failover to the standby's consistent point. It needs no source.
//
//   truncate each log -> set the group offsets and share groups -> rewound (stored)
//
// Invariant: nothing is appended before the last step, so every step can be repeated after a crash.
import { forEachConcurrent, InternalLimit, invariant } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { MirrorError, type MirrorTarget } from '@moldau/protocol/mirror';
import type { Finding } from '../finding.ts';
import { describeNoPoint, describeOutside, findPointEnds, type HeldPoint } from '../point/held-point.ts';
import { listMirroredTopics, type RunningContext } from './follow-context.ts';
import { type GroupScope, setGroupOffsets } from './group-offsets.ts';
import { setShareStates } from './share-follower.ts';

/** Concurrent truncations share the checkpoints of the storage engine. */
const CONCURRENT_TRUNCATIONS = new InternalLimit('mirror.concurrent-truncations', 1024, [1, 2]);

/**
 * Resolves to the findings about what could not be rewound.
 * @throws MirrorError or KafkaError, after which the call must be repeated
 */
export async function rewind(context: RunningContext): Promise<Finding[]> {
  const { target, mirror, points } = context;
  const names = listMirroredTopics(context).filter(
    (name) => target.image.mirroredTopics.get(name)!.failover?.step === 'rewinding',
  );
  if (names.length === 0) return [];
  return await points.use(async (guarantee) => {
    const rewound = new Map(names.map((name) => [name, new Set<number>()]));
    const point = guarantee.state === 'point' ? guarantee.point : undefined;
    const findings =
      point === undefined
        ? [describeNoPoint('The stored point was lost during the failover.')]
        : [...(await truncateLogs(target, point, rewound)), ...(await setGroups(context, point, rewound))];
    await target.apply(mirror.name, {
      kind: 'rewound',
      topics: Array.from(rewound, ([name, partitions]) => ({ name, partitions: [...partitions] })),
      committingProducerIds: point?.committingProducerIds ?? [],
    });
    return findings;
  });
}

/** Adds each partition that now ends at the point to its topic in `rewound`. */
async function truncateLogs(
  target: MirrorTarget,
  point: HeldPoint,
  rewound: ReadonlyMap<string, Set<number>>,
): Promise<Finding[]> {
  const cuts = [...rewound.keys()].flatMap((topic) =>
    findPointEnds(point, target, topic).flatMap((end, partition) =>
      end === undefined ? [] : { topic, partition, end },
    ),
  );
  const findings: Finding[] = [];
  const errors: unknown[] = [];
  await forEachConcurrent(cuts, CONCURRENT_TRUNCATIONS.value, async ({ topic, partition, end }) => {
    // If the copy's own retention has passed the point, all records of the point have expired.
    const offset = Math.max(end, target.openLog(topic, partition)?.startOffset ?? 0);
    try {
      await target.truncate(topic, partition, offset);
      const log = target.openLog(topic, partition);
      if (log === undefined)
        throw new MirrorError(ErrorCode.LEADER_NOT_AVAILABLE, `The log ${topic}-${partition} is not open.`);
      invariant(log.endOffset <= offset, 'a batch was appended to a log that is being rewound');
      const start = point.topics.get(topic)?.partitions[partition]?.startOffset ?? 0;
      if (!log.isOffline) await log.deleteBefore(Math.min(start, log.durableEndOffset));
      rewound.get(topic)!.add(partition);
    } catch (error) {
      if (error instanceof MirrorError && error.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE)
        findings.push(describeOutside(topic, partition, error.message));
      else errors.push(error);
    }
  });
  // No truncation of a failed attempt may overlap the next one.
  if (errors.length > 0) throw errors[0];
  return findings;
}

async function setGroups(
  context: RunningContext,
  point: HeldPoint,
  rewound: ReadonlyMap<string, ReadonlySet<number>>,
): Promise<Finding[]> {
  const topics = [...point.topics.values()];
  const offsets = topics.flatMap((topic) => topic.offsets.map((each) => ({ ...each, topic: topic.name })));
  const shares = topics.flatMap((topic) => topic.shares.map((each) => ({ ...each, topic: topic.name })));
  const groups = new Set([...offsets, ...shares].map(({ group }) => group));
  const isReplaced: GroupScope = ({ group, topic, partition }) =>
    rewound.get(topic)?.has(partition) === true &&
    context.selection.hasGroup(group) &&
    (groups.has(group) || !point.hasHiddenGroups);
  const findings = await setGroupOffsets(
    context,
    new Set(rewound.keys()),
    isReplaced,
    offsets.filter(isReplaced),
  );
  const failure = findings.find(({ isBlocking }) => isBlocking);
  if (failure !== undefined) throw new MirrorError(ErrorCode.COORDINATOR_NOT_AVAILABLE, failure.message);
  return [...findings, ...(await setShareStates(context, isReplaced, shares.filter(isReplaced)))];
}
