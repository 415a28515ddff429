// Decides the metadata changes that retain, purge and undelete a deleted topic.
//
// Invariants:
// - The topics of a running undeletion are not purged.
// - A topic and its schedule topic are undeleted and purged together, if they were deleted together.
import { ErrorCode, MAX_INT32 } from '@moldau/protocol';
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { BrokerConfig } from '../../config/broker-config.ts';
import { GROUP_METADATA_TOPIC } from '../../config/internal-topics.ts';
import { errorOutcome, type Outcome, SUCCESS } from '../../config/outcome.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import {
  type DeletedTopicImage,
  findDeletedTopic,
  listDeletedTopics,
  type Undeletion,
  type UndeletionStep,
  undeletionStep,
} from '../../metadata-image/deleted-topic.ts';
import type { MetadataImage, PartitionImage, TopicImage } from '../../metadata-image/image.ts';
import { findMirroredTopicError, isFrozen } from '../../metadata-image/mirrored-topic.ts';
import { unifiedName } from '../../metadata-image/topic-name.ts';
import { hashReaders } from '../../security/acls/hash-readers.ts';
import { PartitionLimits } from './partition-limits.ts';
import { ReplicaPlacer } from './replica-placement.ts';

interface Decision {
  readonly changes: readonly MetadataChange[];
  readonly response: Outcome;
}

type TopicKey = Pick<TopicImage, 'name' | 'id'>;

/** Beyond these limits, the oldest topics of the principal that has deleted the most are purged early. */
const MAX_DELETED_PARTITIONS = 50_000;
const MAX_DELETED_METADATA_BYTES = 4 << 20;
const MAX_DELETED_PER_NAME = 100;
const MAX_MERGES = 8;

/** Returns what the metadata keeps of a live topic when it is deleted. */
export function toDeletedTopic(image: MetadataImage, topic: TopicImage, nowMs: number): DeletedTopicImage {
  const { name, id, partitions } = topic;
  const undeletion = image.undeletions.get(name);
  return {
    name,
    id,
    deletedAtMs: Math.floor(nowMs),
    leaderEpochs: partitions.map(({ leaderEpoch }) => Math.min(leaderEpoch + 1, MAX_INT32)),
    replicationFactor: partitions[0]!.replicas.length,
    configs: Object.fromEntries(image.topicConfigs.get(name) ?? []),
    readersHash: hashReaders(image, name),
    nextProducerId: image.nextProducerId,
    outcomes: undeletion?.outcomes ?? {},
    merges: undeletion?.merges.filter(({ junctions }) => !junctions.includes(null)) ?? [],
  };
}

export function planPurge(topics: readonly TopicKey[]): MetadataChange[] {
  return topics.map(({ name, id }) => ({ kind: 'deleted-topic-removed', name, id }));
}

/** For a copy of the metadata whose storage has only the live topics. */
export function planPurgeOfAll(image: MetadataImage): MetadataChange[] {
  const draining = [...image.undeletions].filter(([, { step }]) => step === 'draining');
  return [...draining.map(([name]) => setUndeletion(name, null)), ...planPurge(listDeletedTopics(image))];
}

/** Lists the deleted topics that no undeletion needs, oldest first. */
export function listPurgeable(image: MetadataImage): DeletedTopicImage[] {
  return listDeletedTopics(image)
    .filter(({ name }) => undeletionStep(image, name) === 'done')
    .sort((a, b) => a.deletedAtMs - b.deletedAtMs);
}

/** Lists the topics that were deleted up to `oldestMs`, or that exceed a limit. */
export function listExpired(image: MetadataImage, oldestMs: number): DeletedTopicImage[] {
  const expired: DeletedTopicImage[] = [];
  const usageByPrincipal = new Map<string | undefined, number>();
  const candidates = [];
  for (const topic of listPurgeable(image).reverse()) {
    const isRecent = image.deletedTopics.get(topic.name)!.includes(topic, -MAX_DELETED_PER_NAME);
    if (!isRecent || topic.deletedAtMs <= oldestMs) {
      expired.push(topic);
      continue;
    }
    const size = JSON.stringify(topic).length;
    // The part of the limits that this topic and the newer ones of its principal use.
    const usage =
      (usageByPrincipal.get(topic.deletedBy) ?? 0) +
      Math.max(topic.leaderEpochs.length / MAX_DELETED_PARTITIONS, size / MAX_DELETED_METADATA_BYTES);
    usageByPrincipal.set(topic.deletedBy, usage);
    candidates.push({ topic, size, usage });
  }
  let partitions = 0;
  let bytes = 0;
  for (const { topic, size } of candidates.sort((a, b) => a.usage - b.usage)) {
    partitions += topic.leaderEpochs.length;
    bytes += size;
    if (partitions > MAX_DELETED_PARTITIONS || bytes > MAX_DELETED_METADATA_BYTES) expired.push(topic);
  }
  return expired;
}

/** Succeeds also if the topic is purged already. */
export function purgeTopic(image: MetadataImage, key: TopicKey): Decision {
  const topics = withSchedules(image, key);
  const busy = topics.find(({ name }) => undeletionStep(image, name) !== 'done');
  if (busy !== undefined) return { changes: [], response: busyError(busy.name) };
  return { changes: planPurge(topics), response: SUCCESS };
}

/** Starts an undeletion. Succeeds also if it has been started already. */
export function undeleteTopic(
  image: MetadataImage,
  key: TopicKey,
  config: BrokerConfig,
  nowMs: number,
): Decision {
  if (image.undeletions.get(key.name)?.topicId === key.id) return { changes: [], response: SUCCESS };
  const topics = withSchedules(image, key);
  if (topics.length === 0) {
    const message = `No deleted topic ${key.name} has the id ${key.id}. Run "moldau topics list --deleted".`;
    return { changes: [], response: errorOutcome(ErrorCode.RESOURCE_NOT_FOUND, message) };
  }
  const error = topics.map((topic) => findUndeleteError(image, topic, config)).find(Boolean);
  if (error !== undefined) return { changes: [], response: error };
  const pending = listCoordinatorPartitions(image);
  const changes = topics.flatMap((topic) => {
    const { name, id: topicId } = topic;
    const successorId = image.topics.get(name)?.id;
    if (successorId === undefined || pending.length === 0) return planMerging(image, topic, nowMs);
    const merges = image.undeletions.get(name)?.merges ?? [];
    return setUndeletion(name, { topicId, successorId, step: 'draining', pending, outcomes: {}, merges });
  });
  return { changes, response: SUCCESS };
}

function findUndeleteError(
  image: MetadataImage,
  { name, leaderEpochs }: DeletedTopicImage,
  config: BrokerConfig,
): Outcome | undefined {
  if (undeletionStep(image, name) !== 'done') return busyError(name);
  if (isFrozen(image) || image.brokers.size === 0)
    return errorOutcome(ErrorCode.NOT_CONTROLLER, 'This node accepts no changes at the moment.');
  const mirroredError = findMirroredTopicError(image, name);
  if (mirroredError !== undefined) return errorOutcome(ErrorCode.POLICY_VIOLATION, mirroredError);
  const colliding = image.topicNamesByUnified.get(unifiedName(name) ?? '') ?? name;
  if (colliding !== name)
    return errorOutcome(
      ErrorCode.INVALID_TOPIC_EXCEPTION,
      `The name ${name} collides with the topic ${colliding}. Delete that topic first.`,
    );
  const added = leaderEpochs.length - (image.topics.get(name)?.partitions.length ?? 0);
  return added > 0 ? new PartitionLimits(image, config).checkCapacity(name, added) : undefined;
}

/** Deletes the successor, and makes the deleted topic live. */
function planMerging(image: MetadataImage, topic: DeletedTopicImage, nowMs: number): MetadataChange[] {
  const { name, id, configs, outcomes } = topic;
  const live = image.topics.get(name);
  const successor = live && toDeletedTopic(image, live, nowMs);
  const successorEpochs = successor?.leaderEpochs ?? [];
  // Clients ignore a leader epoch below any that they have seen for the name.
  const highestEpoch = [...topic.leaderEpochs, ...successorEpochs].reduce(
    (highest, epoch) => Math.max(highest, epoch),
    image.deletedTopicEpochs.get(name) ?? 0,
  );
  const placer = new ReplicaPlacer(image);
  const placed = placer.place(
    Math.max(topic.leaderEpochs.length, successorEpochs.length),
    Math.min(topic.replicationFactor, placer.brokerCount),
  ) as readonly PartitionImage[];
  const partitions = placed.map((state) => ({
    ...state,
    leaderEpoch: Math.min(highestEpoch + 1, MAX_INT32),
  }));
  const changes = planPurge([topic]);
  const merges = [...topic.merges];
  if (successor !== undefined) {
    changes.push(
      { kind: 'topic-deleted', name, id: successor.id },
      { kind: 'deleted-topic-added', topic: successor },
    );
    merges.push(...successor.merges, {
      topicId: id,
      successorId: successor.id,
      junctions: successorEpochs.map(() => null),
    });
  }
  return [
    ...changes,
    { kind: 'topic-created', name, id, internal: false, partitions, configs },
    setUndeletion(name, {
      topicId: id,
      successorId: successor?.id ?? null,
      step: 'merging',
      pending: [...partitions.keys()],
      outcomes,
      merges: merges.slice(-MAX_MERGES),
    }),
  ];
}

/** Stores the junctions that are not stored yet, by partition. */
export function planJunctions(
  image: MetadataImage,
  name: string,
  found: ReadonlyMap<number, Junction>,
): MetadataChange[] {
  const undeletion = image.undeletions.get(name)!;
  const merge = undeletion.merges.at(-1)!;
  const junctions = merge.junctions.map((stored, index) => stored ?? found.get(index) ?? null);
  return [
    setUndeletion(name, {
      ...undeletion,
      merges: [...undeletion.merges.slice(0, -1), { ...merge, junctions }],
    }),
  ];
}

/** Notes that partitions have finished the current step. After the last one, the next step begins. */
export function planProgress(
  image: MetadataImage,
  name: string,
  finished: ReadonlySet<number>,
  nowMs: number,
): MetadataChange[] {
  const undeletion = image.undeletions.get(name)!;
  const { topicId, successorId, step } = undeletion;
  const pending = undeletion.pending.filter((index) => !finished.has(index));
  if (pending.length > 0) return [setUndeletion(name, { ...undeletion, pending })];
  if (step === 'draining') return planMerging(image, findDeletedTopic(image, name, topicId)!, nowMs);
  const enter = (next: UndeletionStep, partitions: readonly number[]): MetadataChange =>
    setUndeletion(name, { ...undeletion, step: next, pending: partitions, outcomes: {} });
  const coordinators = listCoordinatorPartitions(image);
  if (step === 'merging' && coordinators.length > 0) return [enter('regrouping', coordinators)];
  if (step === 'rejoining' || successorId === null) return [enter('done', [])];
  const next = coordinators.length > 0 ? 'rejoining' : 'done';
  return [...planPurge([{ name, id: successorId }]), enter(next, coordinators)];
}

function withSchedules(image: MetadataImage, { name, id }: TopicKey): DeletedTopicImage[] {
  const topic = findDeletedTopic(image, name, id);
  if (topic === undefined) return [];
  const schedules = image.deletedTopics
    .get(scheduleTopicOf(name))
    ?.find(({ deletedAtMs }) => deletedAtMs === topic.deletedAtMs);
  return schedules === undefined ? [topic] : [topic, schedules];
}

const listCoordinatorPartitions = ({ topics }: MetadataImage): number[] => [
  ...(topics.get(GROUP_METADATA_TOPIC)?.partitions.keys() ?? []),
];

const setUndeletion = (name: string, undeletion: Undeletion | null): MetadataChange => ({
  kind: 'undeletion-changed',
  name,
  undeletion,
});

const busyError = (name: string): Outcome =>
  errorOutcome(
    ErrorCode.POLICY_VIOLATION,
    `The topic ${name} is being undeleted. Wait until that has finished.`,
  );
