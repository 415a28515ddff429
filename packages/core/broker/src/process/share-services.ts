// Assembles a broker's share group components: the share coordinator, share partitions and share sessions.
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/messages/list-offsets';
import { newProduceRequest, produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { createDeadLetterTopic, ensureInternalTopic } from '../api/auto-create-topic.ts';
import type { BaseBrokerContext, BrokerContext } from '../api/context.ts';
import { TARGET_BYTES } from '../api/fetch/fetch-targets.ts';
import { SHARE_STATE_TOPIC } from '../config/internal-topics.ts';
import { SHARE_GROUP_CONFIGS, WORKER_GROUP_CONFIGS } from '../config/definitions/group-configs.ts';
import { GroupConfigs } from '../config/group-config.ts';
import { errorOutcome, type Outcome } from '../config/outcome.ts';
import { TOPIC_CONFIGS } from '../config/definitions/topic-configs.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import { coordinatorPartition } from '../coordinator/runtime/coordinator-partition.ts';
import { DEFAULT_SHARE_COORDINATOR_CONFIG } from '../coordinator/share/share-coordinator-shard.ts';
import { ShareCoordinator } from '../coordinator/share/share-coordinator.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import { LATEST_TIMESTAMP } from '../partition/find-offset.ts';
import { PeerError } from '../peers/peers.ts';
import { coordinatorStateLimits, type MemoryBudget } from '../resources/memory-budget.ts';
import { findGrantors, findMissingDeadLetterPermission } from '../security/acls/dead-letter-access.ts';
import { type DeadLetterTopic, DeadLetterWriter } from '../share/dead-letter-writer.ts';
import type { OffsetRange } from '../share/delivery.ts';
import type { ShareGroupServices } from '../share/share-group-services.ts';
import { SharePartitionManager } from '../share/share-partition-manager.ts';
import { ShareRateLimits } from '../share/share-rate-limits.ts';
import { type ShareSession, ShareSessionCache } from '../share/share-session-cache.ts';
import { createPacer } from '../share/state-call-pacer.ts';
import { RemoteShareStateStore } from '../share/share-state-store.ts';
import { isDeletedTopic } from '../metadata-image/deleted-topic.ts';

const PRODUCE = { request: produceRequest, response: produceResponse };
const ALL_REPLICAS = -1;
const TIMEOUT_MS = 10_000;
/** An upper bound on the size of a Produce request for one partition, without its records. */
const PRODUCE_OVERHEAD_BYTES = 1024;

const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };

/**
 * @param getBroker returns the complete broker context. It is not called before `createShareServices` has
 *   returned.
 */
export function createShareServices(
  base: BaseBrokerContext,
  memoryBudget: MemoryBudget,
  getBroker: () => BrokerContext,
): ShareGroupServices {
  const { brokerId, clock, random, staticConfig: config, metadata, peers, scheduler, logger } = base;
  const statePartitionCount = (): number =>
    metadata.image.topics.get(SHARE_STATE_TOPIC)?.partitions.length ?? config.share.topicNumPartitions;
  const configs = new GroupConfigs(() => metadata.image, config, brokerId, SHARE_GROUP_CONFIGS);
  const workerConfigs = new GroupConfigs(() => metadata.image, config, brokerId, WORKER_GROUP_CONFIGS);
  const getGroupConfig: ShareGroupServices['getConfig'] = (groupId, isWorker = false) =>
    (isWorker || isQueue(base, groupId) ? workerConfigs : configs).get(groupId);
  const pace = createPacer(scheduler);
  const findLeader = async (key: string): Promise<number | undefined> => {
    const { topics, brokers } = metadata.image;
    const index = coordinatorPartition(key, statePartitionCount());
    const leader = topics.get(SHARE_STATE_TOPIC)?.partitions[index]?.leader;
    return leader === undefined || !brokers.has(leader) ? undefined : leader;
  };
  const store = new RemoteShareStateStore({
    clock,
    random,
    peers,
    findCoordinator: async (key) => {
      if ((await ensureInternalTopic(getBroker(), SHARE_STATE_TOPIC)) !== ErrorCode.NONE) return undefined;
      // All calls that waited for the creation of the topic continue at once.
      return pace(() => findLeader(key));
    },
  });
  const { partitions, deadLetters, lost } = createSharePartitions(base, getBroker, getGroupConfig, store);
  const sessions = new ShareSessionCache(
    { maxSessions: config.share.maxSessions, maxPartitions: memoryBudget.fetches / 4 / TARGET_BYTES },
    (session) => void (session.released = releaseRecords(getBroker(), session)),
  );
  return {
    getConfig: getGroupConfig,
    partitions,
    sessions,
    deadLetters,
    lost,
    rateLimits: new ShareRateLimits((groupId) => getGroupConfig(groupId).rateLimit),
    async withPartition(id, leader, use) {
      const wasOpen = partitions.find(id) !== undefined;
      const share = await partitions.get(id, leader);
      if (typeof share === 'number') return share;
      try {
        return await use(share);
      } finally {
        if (!wasOpen && !sessions.hasGroup(id.groupId)) partitions.closePartition(id);
      }
    },
    store,
    persister: {
      initializeState: (initialState) => pace(() => store.initializeState(initialState)),
      deleteState: (id) => pace(() => store.deleteState(id)),
      readSummary: (id) => pace(() => store.readSummary(id)),
      getEndOffset: (topicId, partition) => fetchEndOffset(base, topicId, partition),
    },
    coordinator: new ShareCoordinator({
      clock,
      random,
      config: {
        ...DEFAULT_SHARE_COORDINATOR_CONFIG,
        updatesPerSnapshot: config.share.updatesPerSnapshot,
        pruneIntervalMs: config.share.pruneIntervalMs,
        maxStoredBytes: coordinatorStateLimits().transactions,
      },
      partitions: statePartitionCount,
      hasPartition: (topicId, partition) => {
        const name = metadata.image.topicNamesById.get(topicId);
        if (name === undefined) return isDeletedTopic(metadata.image, topicId);
        return metadata.image.topics.get(name)?.partitions[partition] !== undefined;
      },
      onError: (error) =>
        logger.error(
          { event: 'share.write_failed', err: error },
          'share coordinator failed to store its state',
        ),
    }),
  };
}

/** Call this when the group configs have changed, because a group may have been paused or resumed. */
export function applyPauses(shares: ShareGroupServices): void {
  for (const share of shares.partitions.all()) share.wake();
  for (const groupId of shares.sessions.groupIds())
    if (shares.getConfig(groupId).isPaused)
      for (const { recalls } of shares.sessions.workersOf(groupId)) recalls.pause();
}

/** Releases the records of a session that has ended. A worker that may reconnect keeps them. */
async function releaseRecords({ scheduler, shares }: BrokerContext, session: ShareSession): Promise<void> {
  const { groupId, memberId, isWorker, isClosing } = session;
  const released: Promise<void>[] = [];
  await scheduler.forEach(session, session.partitions.values(), ({ id }) => {
    const share = shares.partitions.find({ groupId, ...id });
    if (share === undefined || (isWorker && !isClosing)) return;
    released.push(isWorker ? share.returnRecords(memberId) : share.release(memberId));
  });
  await Promise.all(released);
  shares.partitions.closeUnused(groupId, () => shares.sessions.hasGroup(groupId));
}

function createSharePartitions(
  base: BaseBrokerContext,
  getBroker: () => BrokerContext,
  getGroupConfig: ShareGroupServices['getConfig'],
  store: RemoteShareStateStore,
): Pick<ShareGroupServices, 'partitions' | 'deadLetters' | 'lost'> {
  const { metadata, logger } = base;
  const logFields = ({ groupId, topicId, partition }: SharePartitionId, ranges: readonly OffsetRange[]) => ({
    group: groupId,
    topic: metadata.image.topicNamesById.get(topicId),
    partition,
    offsets: formatRanges(ranges),
  });
  const deadLetters = new DeadLetterWriter({
    ...base,
    findTopic: (groupId, sourceTopic) => resolveDeadLetterTopic(getBroker(), groupId, sourceTopic),
    hasJobIds: (groupId, topic) => isQueue(base, groupId) && metadata.image.topics.has(topic),
    produce: (topic, partition, records) => produceToLeader(base, topic, partition, records),
    onFailure: (id, archived, reason) =>
      logger.error(
        { event: 'share.dead_letter_failed', ...logFields(id, archived), reason },
        'failed to write archived records to the dead-letter topic, will retry',
      ),
  });
  const lost = { records: 0 };
  const partitions = new SharePartitionManager({
    ...base,
    getConfig: getGroupConfig,
    store,
    deadLetters,
    onLost(id, range, count) {
      lost.records += count;
      logger.warn(
        { event: 'share.records_lost', ...logFields(id, [range]), count },
        'records were deleted before a share group had finished them',
      );
    },
    onExhausted: (id, ranges) =>
      logger.warn(
        { event: 'share.delivery_limit_reached', ...logFields(id, ranges) },
        'delivery limit reached, share group records archived',
      ),
  });
  return { partitions, deadLetters, lost };
}

/**
 * Queries the partition's leader for the partition's end offset. Returns undefined if there is no leader or
 * the request fails.
 */
async function fetchEndOffset(
  { metadata, peers }: BaseBrokerContext,
  topicId: string,
  partitionIndex: number,
): Promise<number | undefined> {
  const { topicNamesById, topics, brokers } = metadata.image;
  const name = topicNamesById.get(topicId) ?? '';
  const leader = topics.get(name)?.partitions[partitionIndex]?.leader;
  if (leader === undefined || !brokers.has(leader)) return undefined;
  const partitions = [newListOffsetsPartition({ partitionIndex, timestamp: LATEST_TIMESTAMP })];
  const request = newListOffsetsRequest({ replicaId: -1, topics: [{ name, partitions }] });
  try {
    const response = await peers.send(leader, LIST_OFFSETS, request);
    const found = response.topics[0]?.partitions[0];
    return found?.errorCode === ErrorCode.NONE ? found.offset : undefined;
  } catch (error) {
    if (error instanceof PeerError) return undefined;
    throw error;
  }
}

/** The group of a `queue()` has the defaults of workers even before the first one joins. */
function isQueue({ metadata }: BaseBrokerContext, groupId: string): boolean {
  return metadata.image.topicConfigs.get(groupId)?.get(TOPIC_CONFIGS.queue.group.name) === groupId;
}

/** The maximum number of offset ranges in a log line. */
const MAX_LOGGED_RANGES = 10;

const formatRanges = (ranges: readonly OffsetRange[]): string =>
  ranges
    .slice(0, MAX_LOGGED_RANGES)
    .map(({ firstOffset, lastOffset }) =>
      firstOffset === lastOffset ? `${firstOffset}` : `${firstOffset}-${lastOffset}`,
    )
    .join(', ') + (ranges.length > MAX_LOGGED_RANGES ? ', ...' : '');

/**
 * Returns the group's dead-letter topic (KIP-1191), and creates it first if auto-creation is enabled. Returns
 * a string with the reason if the topic is unusable, or undefined if the group has no dead-letter topic
 * configured.
 */
async function resolveDeadLetterTopic(
  broker: BrokerContext,
  groupId: string,
  sourceTopic: string,
): Promise<DeadLetterTopic | string | undefined> {
  const { metadata, access, audit, config, shares } = broker;
  const { deadLetterTopic: name, copiesToDeadLetters: copiesRecords } = shares.getConfig(groupId);
  if (name === '') return undefined;
  const { deadLetterPrefix, createsDeadLetterTopics } = config.share;
  if (name.startsWith('__') || !name.startsWith(deadLetterPrefix))
    return (
      `the topic name ${name} must begin with errors.deadletterqueue.topic.name.prefix (${deadLetterPrefix}) ` +
      'and must not begin with __'
    );
  const createsTopic = createsDeadLetterTopics && !metadata.image.topics.has(name);
  const write = { topic: name, createsTopic, copiedTopic: copiesRecords ? sourceTopic : undefined };
  for (const grantor of findGrantors(access, metadata.image, groupId)) {
    const missing = findMissingDeadLetterPermission(access, grantor, write);
    if (missing === undefined) continue;
    audit.denied(grantor, missing.operation, `topic ${missing.topic}`);
    return `User:${grantor.principal} has no ${missing.operation.toUpperCase()} permission on topic ${missing.topic}. Grant it, or set the group's errors.deadletterqueue.topic.name again as a principal that has it`;
  }
  if (createsTopic) await createDeadLetterTopic(broker, name);
  const topic = metadata.image.topics.get(name);
  if (topic === undefined) return `topic ${name} does not exist`;
  const { acceptsDeadLetters, maxMessageBytes } = getTopicConfig(metadata.image, config, name);
  const maxBatchBytes = Math.min(maxMessageBytes, config.socketRequestMaxBytes - PRODUCE_OVERHEAD_BYTES);
  return acceptsDeadLetters
    ? { name, partitions: topic.partitions.length, copiesRecords, maxBatchBytes }
    : `${name} does not have errors.deadletterqueue.group.enable=true`;
}

async function produceToLeader(
  { metadata, peers }: BaseBrokerContext,
  name: string,
  index: number,
  records: Uint8Array,
): Promise<Outcome> {
  const topic = metadata.image.topics.get(name);
  const leader = topic?.partitions[index]?.leader;
  if (topic === undefined || leader === undefined)
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'The topic was deleted.');
  const topicData = [{ name, topicId: uuidFromString(topic.id), partitionData: [{ index, records }] }];
  const request = newProduceRequest({ acks: ALL_REPLICAS, timeoutMs: TIMEOUT_MS, topicData });
  try {
    const { responses } = await peers.send(leader, PRODUCE, request);
    const { errorCode = ErrorCode.UNKNOWN_SERVER_ERROR, errorMessage = null } =
      responses[0]?.partitionResponses[0] ?? {};
    return { errorCode: errorCode as ErrorCode, errorMessage };
  } catch (error) {
    if (error instanceof PeerError) return errorOutcome(ErrorCode.NOT_LEADER_OR_FOLLOWER, error.message);
    throw error;
  }
}
