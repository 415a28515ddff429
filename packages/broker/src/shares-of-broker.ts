// Assembles a broker's share group components: the share coordinator, share partitions and share sessions.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/generated/list-offsets.ts';
import type { Clock, Random } from '@moldau/runtime';
import { coordinatorPartition } from './coordinator/coordinator-partition.ts';
import { ShareCoordinator } from './coordinator/share/share-coordinator.ts';
import { DEFAULT_SHARE_COORDINATOR_CONFIG } from './coordinator/share/share-state-settings.ts';
import type { SharePartitionId } from './coordinator/share/share-records.ts';
import { createDeadLetters } from './dead-letters-of-broker.ts';
import type { Decompressor } from './fairness/decompression.ts';
import { coordinatorStateLimits, type MemoryBudget } from './fairness/memory-plan.ts';
import type { CooperativeScheduler } from './fairness/turns.ts';
import { TARGET_BYTES } from './handlers/fetch/fetch-targets.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import { LATEST_TIMESTAMP } from './partition/find-offset.ts';
import { PeerError, type Peers } from './peers/peers.ts';
import type { AccessControl } from './security/acls/access.ts';
import type { BrokerConfig } from './settings/broker-settings.ts';
import { SHARE_STATE_TOPIC } from './settings/internal-topics.ts';
import { ShareGroupConfigs } from './settings/share-group-config.ts';
import type { OffsetRange } from './share/delivery.ts';
import { SharePartitionManager } from './share/share-partitions.ts';
import { ShareSessionCache, type ShareSession } from './share/share-sessions.ts';
import { RemoteShareStateStore } from './share/share-state-store.ts';
import type { ShareGroupServices } from './share/shares.ts';
import type { AuditLog } from './telemetry/audit.ts';
import type { Logger } from './telemetry/logger.ts';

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
        logger.error({ event: 'share.write_failed', err: error }, 'share coordinator failed to store its state'),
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
