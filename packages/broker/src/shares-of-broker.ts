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
import { DEFAULT_SHARE_STATE_SETTINGS } from './coordinator/share/share-state-settings.ts';
import type { SharePartitionId } from './coordinator/share/share-records.ts';
import { deadLettersOfBroker } from './dead-letters-of-broker.ts';
import type { Decompression } from './fairness/decompression.ts';
import { storedStateBytes, type MemoryPlan } from './fairness/memory-plan.ts';
import type { Turns } from './fairness/turns.ts';
import { TARGET_BYTES } from './handlers/fetch/fetch-targets.ts';
import type { MetadataStore } from './metadata/metadata-store.ts';
import { LATEST_TIMESTAMP } from './partition/find-offset.ts';
import { PeerError, type Peers } from './peers/peers.ts';
import type { Access } from './security/acls/access.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import { SHARE_STATE_TOPIC } from './settings/internal-topics.ts';
import { ShareGroupConfigs } from './settings/share-group-config.ts';
import type { OffsetRange } from './share/delivery.ts';
import { SharePartitions } from './share/share-partitions.ts';
import { ShareSessions, type ShareSession } from './share/share-sessions.ts';
import { PeerStateStore } from './share/share-state-store.ts';
import type { Shares } from './share/shares.ts';
import type { Audit } from './telemetry/audit.ts';
import type { Logger } from './telemetry/logger.ts';

const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };

export interface SharesOptions {
  readonly brokerId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: BrokerSettings;
  readonly metadata: MetadataStore;
  readonly plan: MemoryPlan;
  readonly peers: Peers;
  readonly access: Access;
  readonly audit: Audit;
  readonly turns: Turns;
  readonly decompression: Decompression;
  readonly logger: Logger;
  /** Creates an internal topic if it does not exist. */
  ensureTopic(name: string): Promise<ErrorCode>;
  createDeadLetterTopic(name: string): Promise<ErrorCode>;
  /** Returns the current broker config. `config` is the one from startup. */
  currentSettings(): BrokerSettings;
}

export function sharesOfBroker(options: SharesOptions): Shares {
  const { brokerId, clock, random, settings, metadata, plan, peers, logger } = options;
  const statePartitions = (): number =>
    metadata.image.topics.get(SHARE_STATE_TOPIC)?.partitions.length ?? settings.share.topicNumPartitions;
  const configs = new ShareGroupConfigs(() => metadata.image, settings, brokerId);
  const configOf: Shares['configOf'] = (groupId) => configs.of(groupId);
  const store = new PeerStateStore({
    clock,
    peers,
    coordinatorOf: async (key) => {
      if ((await options.ensureTopic(SHARE_STATE_TOPIC)) !== ErrorCode.NONE) return undefined;
      const { topics, brokers } = metadata.image;
      const index = coordinatorPartition(key, statePartitions());
      const leader = topics.get(SHARE_STATE_TOPIC)?.partitions[index]?.leader;
      return leader === undefined || !brokers.has(leader) ? undefined : leader;
    },
  });
  const partitions = sharePartitions(options, configOf, store);
  // An administrator may request thousands of partitions in one call.
  const inTurn = async <Answer>(ask: () => Promise<Answer>): Promise<Answer> => {
    await options.turns.pause(store);
    return ask();
  };
  const sessions: ShareSessions = new ShareSessions(
    { maxSessions: settings.share.maxSessions, maxPartitions: plan.fetches / 4 / TARGET_BYTES },
    (session) => void (session.released = release(session)),
  );
  const release = async (session: ShareSession): Promise<void> => {
    const { groupId, memberId } = session;
    const released: Promise<void>[] = [];
    await options.turns.each(session, session.partitions.values(), (id) => {
      const share = partitions.find({ groupId, ...id });
      if (share !== undefined) released.push(share.release(memberId));
    });
    await Promise.all(released);
    if (!sessions.hasGroup(groupId)) partitions.closeGroup(groupId);
  };
  return {
    configOf,
    partitions,
    sessions,
    states: {
      begin: (beginning) => inTurn(() => store.begin(beginning)),
      forget: (id) => inTurn(() => store.forget(id)),
      summarize: (id) => inTurn(() => store.summarize(id)),
      endOffsetOf: (topicId, partition) => fetchEndOffset(options, topicId, partition),
    },
    coordinator: new ShareCoordinator({
      clock,
      random,
      settings: {
        ...DEFAULT_SHARE_STATE_SETTINGS,
        updatesPerSnapshot: settings.share.updatesPerSnapshot,
        pruneIntervalMs: settings.share.pruneIntervalMs,
        maxStoredBytes: storedStateBytes().transactions,
      },
      partitions: statePartitions,
      hasPartition: (topicId, partition) => {
        const name = metadata.image.topicNamesById.get(topicId);
        return name !== undefined && metadata.image.topics.get(name)?.partitions[partition] !== undefined;
      },
      onError: (error) =>
        logger.error({ event: 'share.write_failed', err: error }, 'share coordinator failed to store its state'),
    }),
  };
}

function sharePartitions(
  options: SharesOptions,
  configOf: Shares['configOf'],
  store: PeerStateStore,
): SharePartitions {
  const { metadata, logger } = options;
  const described = ({ groupId, topicId, partition }: SharePartitionId, ranges: readonly OffsetRange[]) => ({
    group: groupId,
    topic: metadata.image.topicNamesById.get(topicId),
    partition,
    offsets: textOf(ranges),
  });
  return new SharePartitions({
    ...options,
    configOf,
    store,
    deadLetters: deadLettersOfBroker({
      ...options,
      settings: () => options.currentSettings(),
      configOf,
      createTopic: (name) => options.createDeadLetterTopic(name),
      onLost: (id, givenUp, reason) =>
        logger.error(
          { event: 'share.dead_letter_failed', ...described(id, givenUp), reason },
          'failed to write archived records to the dead-letter topic',
        ),
    }),
    onExhausted: (id, ranges) =>
      logger.warn(
        { event: 'share.delivery_limit_reached', ...described(id, ranges) },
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
    const answer = await peers.ask(leader, LIST_OFFSETS, request);
    const found = answer.topics[0]?.partitions[0];
    return found?.errorCode === ErrorCode.NONE ? found.offset : undefined;
  } catch (error) {
    if (error instanceof PeerError) return undefined;
    throw error;
  }
}

/** The maximum number of offset ranges in a log line. */
const RANGES_TOLD = 10;

const textOf = (ranges: readonly OffsetRange[]): string =>
  ranges
    .slice(0, RANGES_TOLD)
    .map(({ firstOffset, lastOffset }) =>
      firstOffset === lastOffset ? `${firstOffset}` : `${firstOffset}-${lastOffset}`,
    )
    .join(', ') + (ranges.length > RANGES_TOLD ? ', ...' : '');
