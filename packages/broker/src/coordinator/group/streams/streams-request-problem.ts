// Validates the fields of a StreamsGroupHeartbeat that do not depend on the group's state. Messages match
// Kafka's.
import type { StreamsGroupHeartbeatRequest } from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import { validateTopicName } from '../../../image/topic-rules.ts';
import { INTERNAL_TOPICS } from '../../../settings/internal-topics.ts';
import { groupError, type GroupError } from '../consumer/consumer-answer.ts';
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts';
import type { Topology } from './streams-group.ts';
import type { TaskOffset } from './tasks.ts';

/**
 * Maximum number of subtopologies and topics per topology. Kafka is limited only by the record size, which
 * allows about 50,000, but validating that many would block the event loop.
 */
const MAX_TOPICS = 10_000;

const isBlank = (text: string | null): boolean => text?.trim() === '';
const isSet = (value: unknown): boolean => value !== null;
const invalid = (text: string): GroupError => groupError('INVALID_REQUEST', text);

export function validateStreamsHeartbeat(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  const { topology, memberEpoch, activeTasks, standbyTasks, warmupTasks } = message;
  const error = (topology === null ? undefined : validateTopicNames(topology)) ?? rejectUnsupported(message);
  if (error !== undefined) return error;
  if (isBlank(message.memberId)) return invalid("MemberId can't be empty.");
  if (isBlank(message.groupId)) return invalid("GroupId can't be empty.");
  if (isBlank(message.instanceId)) return invalid("InstanceId can't be empty.");
  if (isBlank(message.rackId)) return invalid("RackId can't be empty.");
  const duplicate = findDuplicateTask(message.taskOffsets) ?? findDuplicateTask(message.taskEndOffsets);
  if (duplicate !== undefined) return duplicate;
  if (memberEpoch === 0) return validateJoin(message);
  if (memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH && message.instanceId === null) return invalid("InstanceId can't be null.");
  if (memberEpoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return invalid(`MemberEpoch is ${memberEpoch}, but must be greater than or equal to -2.`);
  const nonNullCount = [activeTasks, standbyTasks, warmupTasks].filter(isSet).length;
  if (nonNullCount === 1 || nonNullCount === 2) return invalid('If one task-type is non-null, all must be non-null.');
  return topology === null ? undefined : invalid('Topology can only be provided when (re-)joining.');
}

/** Kafka 4.4 defines source topic patterns in the request but rejects them. */
function rejectUnsupported(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  return message.topology?.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0) === true
    ? invalid('Regular expressions for source topics are not supported yet.')
    : undefined;
}

function findDuplicateTask(offsets: readonly TaskOffset[] | null): GroupError | undefined {
  const seen = new Set<string>();
  for (const { subtopologyId, partition } of offsets ?? []) {
    const task = `${partition} ${subtopologyId}`;
    if (seen.has(task))
      return invalid(
        `Task offsets contain a duplicate entry for subtopology ${subtopologyId} and partition ${partition}.`,
      );
    seen.add(task);
  }
  return undefined;
}

function validateJoin(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  const { topology, activeTasks, standbyTasks, warmupTasks } = message;
  if (message.rebalanceTimeoutMs === -1)
    return invalid('RebalanceTimeoutMs must be provided in first request.');
  for (const [name, tasks] of Object.entries({
    ActiveTasks: activeTasks,
    StandbyTasks: standbyTasks,
    WarmupTasks: warmupTasks,
  }))
    if (tasks?.length !== 0) return invalid(`${name} must be empty when (re-)joining.`);
  if (topology === null) return invalid('Topology must be non-null when (re-)joining.');
  const fixed = topology.subtopologies
    .flatMap(({ stateChangelogTopics }) => stateChangelogTopics)
    .find(({ partitions }) => partitions !== 0);
  return fixed === undefined
    ? undefined
    : groupError(
        'STREAMS_INVALID_TOPOLOGY',
        `Changelog topic ${fixed.name} must have an undefined partition count, but it is set to ${fixed.partitions}.`,
      );
}

function validateTopicNames(topology: Topology): GroupError | undefined {
  const count = topology.subtopologies.reduce((sum, subtopology) => sum + 1 + countTopics(subtopology), 0);
  if (count > MAX_TOPICS)
    return groupError(
      'STREAMS_INVALID_TOPOLOGY',
      `The topology has ${count} subtopologies and topics, which exceeds the limit of ${MAX_TOPICS}.`,
    );
  const names = [...topologyTopicNames(topology)];
  const internal = names.filter((name) => INTERNAL_TOPICS.has(name));
  const illegal = names.filter((name) => validateTopicName(name) !== undefined);
  if (internal.length === 0 && illegal.length === 0) return undefined;
  return groupError(
    'STREAMS_INVALID_TOPOLOGY',
    internal.length > 0
      ? `Use of Kafka internal topics ${internal.join(',')} in a Kafka Streams topology is prohibited.`
      : `Topic names ${illegal.join(',')} are not valid topic names.`,
  );
}

interface NamedTopics {
  readonly sourceTopics: readonly string[];
  readonly repartitionSinkTopics: readonly string[];
  readonly repartitionSourceTopics: readonly { readonly name: string }[];
  readonly stateChangelogTopics: readonly { readonly name: string }[];
}

const countTopics = (subtopology: NamedTopics): number =>
  subtopology.sourceTopics.length +
  subtopology.repartitionSinkTopics.length +
  subtopology.repartitionSourceTopics.length +
  subtopology.stateChangelogTopics.length;

/** Returns the distinct names of all topics in the topology. */
export const topologyTopicNames = ({
  subtopologies,
}: {
  readonly subtopologies: readonly NamedTopics[];
}): ReadonlySet<string> =>
  new Set(
    subtopologies.flatMap((subtopology) => [
      ...subtopology.sourceTopics,
      ...subtopology.repartitionSinkTopics,
      ...subtopology.repartitionSourceTopics.map(({ name }) => name),
      ...subtopology.stateChangelogTopics.map(({ name }) => name),
    ]),
  );
