// Assembles a broker's share group components: the share coordinator, share partitions and share sessions.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/generated/list-offsets.ts';
import { newProduceRequest, produceRequest, produceResponse } from '@moldau/protocol/generated/produce.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import type { Clock, Random } from '@moldau/runtime';
import { TARGET_BYTES } from '../api/fetch/fetch-targets.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import { SHARE_STATE_TOPIC } from '../config/internal-topics.ts';
import { type ShareGroupConfig, ShareGroupConfigs } from '../config/share-group-config.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import { coordinatorPartition } from '../coordinator/runtime/coordinator-partition.ts';
import { DEFAULT_SHARE_COORDINATOR_CONFIG } from '../coordinator/share/share-coordinator-shard.ts';
import { ShareCoordinator } from '../coordinator/share/share-coordinator.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { AuditLog } from '../observability/audit-log.ts';
import type { Logger } from '../observability/logger.ts';
import { LATEST_TIMESTAMP } from '../partition/find-offset.ts';
import { PeerError, type Peers } from '../peers/peers.ts';
import type { CooperativeScheduler } from '../resources/cooperative-scheduler.ts';
import type { Decompressor } from '../resources/decompressor.ts';
import { coordinatorStateLimits, type MemoryBudget } from '../resources/memory-budget.ts';
import type { AccessControl } from '../security/acls/access-control.ts';
import { findGrantors, findMissingDeadLetterPermission } from '../security/acls/dead-letter-access.ts';
import {
  type DeadLetterTopic,
  DeadLetterWriter,
  type DeadLetterWriterOptions,
} from '../share/dead-letter-writer.ts';
import type { OffsetRange } from '../share/delivery.ts';
import type { ShareGroupServices } from '../share/share-group-services.ts';
import { SharePartitionManager } from '../share/share-partition-manager.ts';
import { type ShareSession, ShareSessionCache } from '../share/share-session-cache.ts';
import { RemoteShareStateStore } from '../share/share-state-store.ts';

// Connects the dead-letter writer to the broker. Validates the dead-letter topic (KIP-1191) and produces to
// its leaders.

export interface DeadLetterDeps extends Pick<DeadLetterWriterOptions, 'onLost' | 'random'> {
  readonly clock: Clock;
  readonly decompression: Decompressor;
  readonly metadata: MetadataStore;
  readonly peers: Peers;
  readonly access: AccessControl;
  readonly audit: AuditLog;
  /** Returns the current broker config. */
  config(): BrokerConfig;
  getGroupConfig(groupId: string): ShareGroupConfig;
  createTopic(name: string): Promise<ErrorCode>;
}

const PRODUCE = { request: produceRequest, response: produceResponse };
const ALL_REPLICAS = -1;
const TIMEOUT_MS = 10_000;

export function createDeadLetters(options: DeadLetterDeps): DeadLetterWriter {
  return new DeadLetterWriter({
    ...options,
    findTopic: (groupId, sourceTopic) => resolveDeadLetterTopic(options, groupId, sourceTopic),
    produce: (topic, partition, records) => produceToLeader(options, topic, partition, records),
  });
}

async function resolveDeadLetterTopic(
  options: DeadLetterDeps,
  groupId: string,
  sourceTopic: string,
): Promise<DeadLetterTopic | string | undefined> {
  const { metadata, access, audit } = options;
  const config = options.config();
  const { deadLetterTopic: name, copiesToDeadLetters: copiesRecords } = options.getGroupConfig(groupId);
  if (name === '') return undefined;
  const { deadLetterPrefix, createsDeadLetterTopics } = config.share;
  if (name.startsWith('__') || !name.startsWith(deadLetterPrefix))
    return `the name ${name} does not begin with errors.deadletterqueue.topic.name.prefix (${deadLetterPrefix})`;
  const createsTopic = createsDeadLetterTopics && !metadata.image.topics.has(name);
  const write = { topic: name, createsTopic, copiedTopic: copiesRecords ? sourceTopic : undefined };
  for (const grantor of findGrantors(access, metadata.image, groupId)) {
    const missing = findMissingDeadLetterPermission(access, grantor, write);
    if (missing === undefined) continue;
    audit.denied(grantor, missing.operation, `topic ${missing.topic}`);
    return `User:${grantor.principal} has no ${missing.operation.toUpperCase()} permission on topic ${missing.topic}. Grant it, or set the group's errors.deadletterqueue.topic.name again as a principal that has it`;
  }
  if (createsTopic) await options.createTopic(name);
  const topic = metadata.image.topics.get(name);
  if (topic === undefined) return `topic ${name} does not exist`;
  return getTopicConfig(metadata.image, config, name).acceptsDeadLetters
    ? { name, partitions: topic.partitions.length, copiesRecords }
    : `${name} does not have errors.deadletterqueue.group.enable=true`;
}

async function produceToLeader(
  { metadata, peers }: DeadLetterDeps,
  name: string,
  index: number,
  records: Uint8Array,
): Promise<ErrorCode> {
  const topic = metadata.image.topics.get(name);
  const leader = topic?.partitions[index]?.leader;
  if (topic === undefined || leader === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  const topicData = [{ name, topicId: uuidFromString(topic.id), partitionData: [{ index, records }] }];
  const request = newProduceRequest({ acks: ALL_REPLICAS, timeoutMs: TIMEOUT_MS, topicData });
  try {
    const { responses } = await peers.send(leader, PRODUCE, request);
    const errorCode = responses[0]?.partitionResponses[0]?.errorCode;
    return (errorCode as ErrorCode | undefined) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
  } catch (error) {
    if (error instanceof PeerError) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    throw error;
  }
}

const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };

export interface SharesOptions {
  readonly brokerId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: BrokerConfig;
  readonly metadata: MetadataStore;
  readonly memoryBudget: MemoryBudget;
  readonly peers: Peers;
  readonly access: AccessControl;
  readonly audit: AuditLog;
  readonly scheduler: CooperativeScheduler;
  readonly decompression: Decompressor;
  readonly logger: Logger;
  /** Creates an internal topic if it does not exist. */
  ensureTopic(name: string): Promise<ErrorCode>;
  createDeadLetterTopic(name: string): Promise<ErrorCode>;
  /** Returns the current broker config. `config` is the one from startup. */
  currentConfig(): BrokerConfig;
}

export function createShareServices(options: SharesOptions): ShareGroupServices {
  const { brokerId, clock, random, config, metadata, memoryBudget, peers, logger } = options;
  const statePartitionCount = (): number =>
    metadata.image.topics.get(SHARE_STATE_TOPIC)?.partitions.length ?? config.share.topicNumPartitions;
  const configs = new ShareGroupConfigs(() => metadata.image, config, brokerId);
  const getGroupConfig: ShareGroupServices['getConfig'] = (groupId) => configs.get(groupId);
  const store = new RemoteShareStateStore({
    clock,
    random,
    peers,
    findCoordinator: async (key) => {
      if ((await options.ensureTopic(SHARE_STATE_TOPIC)) !== ErrorCode.NONE) return undefined;
      const { topics, brokers } = metadata.image;
      const index = coordinatorPartition(key, statePartitionCount());
      const leader = topics.get(SHARE_STATE_TOPIC)?.partitions[index]?.leader;
      return leader === undefined || !brokers.has(leader) ? undefined : leader;
    },
  });
  const partitions = createSharePartitions(options, getGroupConfig, store);
  // An administrator may request thousands of partitions in one call.
  const afterYield = async <Result>(call: () => Promise<Result>): Promise<Result> => {
    await options.scheduler.yieldIfNeeded(store);
    return call();
  };
  const sessions: ShareSessionCache = new ShareSessionCache(
    { maxSessions: config.share.maxSessions, maxPartitions: memoryBudget.fetches / 4 / TARGET_BYTES },
    (session) => void (session.released = release(session)),
  );
  const release = async (session: ShareSession): Promise<void> => {
    const { groupId, memberId } = session;
    const released: Promise<void>[] = [];
    await options.scheduler.forEach(session, session.partitions.values(), (id) => {
      const share = partitions.find({ groupId, ...id });
      if (share !== undefined) released.push(share.release(memberId));
    });
    await Promise.all(released);
    if (!sessions.hasGroup(groupId)) partitions.closeGroup(groupId);
  };
  return {
    getConfig: getGroupConfig,
    partitions,
    sessions,
    persister: {
      initializeState: (beginning) => afterYield(() => store.initializeState(beginning)),
      deleteState: (id) => afterYield(() => store.deleteState(id)),
      readSummary: (id) => afterYield(() => store.readSummary(id)),
      getEndOffset: (topicId, partition) => fetchEndOffset(options, topicId, partition),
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
        return name !== undefined && metadata.image.topics.get(name)?.partitions[partition] !== undefined;
      },
      onError: (error) =>
        logger.error(
          { event: 'share.write_failed', err: error },
          'share coordinator failed to store its state',
        ),
    }),
  };
}

function createSharePartitions(
  options: SharesOptions,
  getGroupConfig: ShareGroupServices['getConfig'],
  store: RemoteShareStateStore,
): SharePartitionManager {
  const { metadata, logger } = options;
  const logFields = ({ groupId, topicId, partition }: SharePartitionId, ranges: readonly OffsetRange[]) => ({
    group: groupId,
    topic: metadata.image.topicNamesById.get(topicId),
    partition,
    offsets: formatRanges(ranges),
  });
  return new SharePartitionManager({
    ...options,
    getConfig: getGroupConfig,
    store,
    deadLetters: createDeadLetters({
      ...options,
      config: () => options.currentConfig(),
      getGroupConfig,
      createTopic: (name) => options.createDeadLetterTopic(name),
      onLost: (id, archived, reason) =>
        logger.error(
          { event: 'share.dead_letter_failed', ...logFields(id, archived), reason },
          'failed to write archived records to the dead-letter topic',
        ),
    }),
    onExhausted: (id, ranges) =>
      logger.warn(
        { event: 'share.delivery_limit_reached', ...logFields(id, ranges) },
        'delivery limit reached, share group records archived',
      ),
  });
}

/** Queries the partition's leader for its end offset. */
async function fetchEndOffset(
  { metadata, peers }: SharesOptions,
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

/** The maximum number of offset ranges in a log line. */
const MAX_LOGGED_RANGES = 10;

const formatRanges = (ranges: readonly OffsetRange[]): string =>
  ranges
    .slice(0, MAX_LOGGED_RANGES)
    .map(({ firstOffset, lastOffset }) =>
      firstOffset === lastOffset ? `${firstOffset}` : `${firstOffset}-${lastOffset}`,
    )
    .join(', ') + (ranges.length > MAX_LOGGED_RANGES ? ', ...' : '');
